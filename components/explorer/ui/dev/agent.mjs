// The trace of an agent whose prompts repeat their history, in the attributes of three instrumentations.
import { KIND } from './otlp.mjs'

/**
 * @typedef {import('./otlp.mjs').Span} Span
 * @typedef {{ role: string, content: string }} Said
 * @typedef {typeof FORMATS[number]} Format
 */

export const FORMATS = /** @type {const} */ (['genai', 'openinference', 'indexed'])

const TOOL = {
  genai: { 'gen_ai.operation.name': 'execute_tool' },
  openinference: { 'openinference.span.kind': 'TOOL' },
  indexed: { 'traceloop.span.kind': 'tool' },
}

/** @param {string} prefix @param {string} infix @param {Said[]} messages */
const indexed = (prefix, infix, messages) =>
  Object.fromEntries(
    messages.flatMap(({ role, content }, i) => [
      [`${prefix}.${i}.${infix}role`, role],
      [`${prefix}.${i}.${infix}content`, content],
    ]),
  )

/** @param {Said[]} messages */
const listed = (messages) =>
  JSON.stringify(messages.map(({ role, content }) => ({ role, parts: [{ type: 'text', content }] })))

/** @param {Format} format @param {Said[]} prompt @param {Said} answer @returns {Record<string, string | number>} */
export function llmAttributes(format, prompt, answer) {
  const tokens = 10 * prompt.length
  if (format === 'openinference')
    return {
      'llm.model_name': 'model-x',
      'llm.token_count.prompt': tokens,
      'llm.token_count.completion': 10,
      ...indexed('llm.input_messages', 'message.', prompt),
      ...indexed('llm.output_messages', 'message.', [answer]),
    }
  return {
    'gen_ai.request.model': 'model-x',
    'gen_ai.usage.input_tokens': tokens,
    'gen_ai.usage.output_tokens': 10,
    ...(format === 'genai'
      ? { 'gen_ai.input.messages': listed(prompt), 'gen_ai.output.messages': listed([answer]) }
      : { ...indexed('gen_ai.prompt', '', prompt), ...indexed('gen_ai.completion', '', [answer]) }),
  }
}

/** @param {{ traceId: string, start: number, format: Format, turns: number, bytes: number, tools?: boolean }} options `bytes` of each message. With `tools`, one runs after each call, and the last but one fails. @returns {Span[]} */
export function agentTrace({ traceId, start, format, turns, bytes, tools = false }) {
  const spanId = (/** @type {number} */ n) => n.toString(16).padStart(16, '0')
  /** @param {string} role @param {string} text @returns {Said} */
  const said = (role, text) => ({ role, content: `${text} <b>é</b> `.padEnd(bytes, 'and so on ') })
  const history = [said('system', 'Be brief.')]
  const common = { traceId, service: 'agent' }
  /** @type {Span[]} */
  const spans = [{ ...common, spanId: spanId(1), name: 'invoke_agent', start, ms: 1000 * turns }]
  for (let turn = 1; turn <= turns; turn++) {
    history.push(said('user', `Question ${turn}.`))
    const answer = said('assistant', `Answer ${turn}.`)
    spans.push({
      ...common,
      spanId: spanId(1 + turn),
      parentSpanId: spanId(1),
      name: 'chat model-x',
      kind: KIND.client,
      start: start + 1000 * (turn - 1),
      ms: 900,
      attributes: llmAttributes(format, history, answer),
    })
    history.push(answer)
    if (!tools) continue
    spans.push({
      ...common,
      spanId: spanId(100_000 + turn),
      parentSpanId: spanId(1),
      name: 'find_order',
      start: start + 1000 * turn - 90,
      ms: 80,
      attributes: TOOL[format],
      ...(turn === turns - 1 && { error: 'order service timed out' }),
    })
  }
  return spans
}
