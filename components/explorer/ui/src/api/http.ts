// HTTP requests and their errors, for the page and for its worker.

/** One of the errors or warnings about a document that was sent. */
export interface Problem {
  path: string
  code: string
  message: string
  column?: number
}

/** A failed request, with the server's own message. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    text: string,
    /** Seconds after which the server wants to be asked again; 0 if it does not say. */
    readonly retryAfter = 0,
    readonly details: Problem[] = [],
  ) {
    super(text)
  }
}

const noAnswer = (url: string): ApiError =>
  new ApiError(0, `No answer from the server at ${new URL(url).host}. Is it running?`)

const CAUSES: Record<number, string> = {
  401: 'Authentication failed',
  403: 'Access denied',
  429: 'Too many requests',
  503: 'Service unavailable',
}

/** The text of any error. For a refusal, its kind comes before the server's reason. */
export function explain(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error)
  const cause = error instanceof ApiError && CAUSES[error.status]
  return cause ? `${cause}: ${text}` : text
}

/** The routes of the gateway and of sampling answer errors in JSON. */
function jsonError(body: string): { message: string; details: Problem[] } | undefined {
  try {
    const { message, details } = JSON.parse(body) as { message?: unknown; details?: unknown }
    return typeof message === 'string'
      ? { message, details: Array.isArray(details) ? details : [] }
      : undefined
  } catch {
    return undefined
  }
}

/** Proxies answer with HTML pages, which say little as text. */
function errorText(response: Response, body: string): string {
  if (body !== '' && !/^<(!doctype|html)/i.test(body)) return body
  const status = `${response.status} ${response.statusText}`.trim()
  return [502, 503, 504].includes(response.status)
    ? `No answer from the server: a proxy returned ${status}.`
    : status
}

/** A response has more bytes than the caller wants. The rest is not downloaded. */
export class TooLarge extends Error {}

function limited(response: Response, maxBytes: number): Response {
  if (!response.ok || !response.body || maxBytes === Infinity) return response
  let left = maxBytes
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, out) {
      left -= chunk.length
      out.enqueue(chunk)
      if (left < 0) out.terminate()
    },
  })
  return new Response(response.body.pipeThrough(counter))
}

/** Fetches a whole response. Every failure but a cancellation or `TooLarge` is an `ApiError`. */
export async function fetchBytes(
  url: string,
  init: RequestInit,
  maxBytes = Infinity,
): Promise<{ bytes: Uint8Array<ArrayBuffer>; type: string }> {
  let response: Response
  let bytes: Uint8Array<ArrayBuffer>
  try {
    response = await fetch(url, init)
    bytes = new Uint8Array(await limited(response, maxBytes).arrayBuffer())
  } catch (error) {
    const timedOut = error instanceof DOMException && error.name === 'TimeoutError'
    throw init.signal?.aborted && !timedOut ? error : noAnswer(url)
  }
  if (bytes.length > maxBytes) throw new TooLarge()
  if (response.ok) return { bytes, type: response.headers.get('content-type') ?? '' }
  const body = new TextDecoder().decode(bytes).trim()
  const json = jsonError(body)
  throw new ApiError(
    response.status,
    json?.message ?? errorText(response, body),
    Number(response.headers.get('retry-after')) || 0,
    json?.details,
  )
}

export function parseResponse<T>(url: string, text: string): T {
  try {
    return JSON.parse(text) as T
  } catch {
    throw new ApiError(
      0,
      `The answer to ${new URL(url).pathname} is not JSON. A proxy may have answered instead of the server.`,
    )
  }
}
