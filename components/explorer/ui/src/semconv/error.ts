// The error of a failed span, as `SpanError` in core/semconv reads it.
import { codeOf } from './codes'
import { ERROR_MESSAGE, ERROR_TYPE, EXCEPTION_EVENT, OPENTRACING_ERROR_EVENT } from './table'

/** Each part is empty if the span lacks it. */
export interface SpanError {
  type: string
  /** With its protocol: `HTTP 503`. */
  code: string
  message: string
}

type Thrown = Omit<SpanError, 'code'>
type Attributes = { key: string; value: string }[]

/** Whether a status message says that this exception has ended its span. */
export const repeats = (status: string, { type, message }: Thrown): boolean =>
  (message !== '' && status.includes(message)) || (type !== '' && status === type)

/** What the type in a span's attributes says. A number is a code, and `_OTHER` says nothing. */
export function readType(text: string): Omit<SpanError, 'message'> {
  if (/^\d+$/.test(text)) return { type: '', code: `${/^[1-5]\d\d$/.test(text) ? 'HTTP' : 'code'} ${text}` }
  return { type: text === '_OTHER' ? '' : text, code: '' }
}

const valueIn = (attributes: Attributes, wanted: string | undefined): string =>
  attributes.find(({ key }) => key === wanted)?.value ?? ''

export function errorOf(span: {
  statusMessage: string
  attributes: Attributes
  events: { attributes: Attributes }[]
}): SpanError {
  const read = ([type, message]: string[]): Thrown[] =>
    span.events.map(({ attributes }) => ({
      type: valueIn(attributes, type),
      message: valueIn(attributes, message),
    }))
  const exceptions = read(EXCEPTION_EVENT).filter(({ type, message }) => type || message)
  const events = exceptions.length > 0 ? exceptions : read(OPENTRACING_ERROR_EVENT).filter(({ type }) => type)
  const fatal = events.find((event) => repeats(span.statusMessage, event)) ?? events.at(-1)
  const first = (keys: string[]): string =>
    keys.map((key) => valueIn(span.attributes, key)).find(Boolean) ?? ''
  const { type, code, message } = fatal
    ? { ...fatal, code: '' }
    : { ...readType(first(ERROR_TYPE)), message: first(ERROR_MESSAGE) }
  return {
    type,
    code: codeOf((key) => valueIn(span.attributes, key)) || code,
    message: message || span.statusMessage,
  }
}

/** `KeyError: 'CHF'`. Empty if the error has neither a type nor a message. */
export const errorText = ({ type, message }: SpanError): string =>
  message.startsWith(type) ? message : [type, message].filter(Boolean).join(': ')
