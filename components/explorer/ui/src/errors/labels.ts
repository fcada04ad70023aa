/** The fields that failed spans are counted by, and what the labels of such a count say. */
import type { Labels, Value } from '../api/metrics'
import { readType } from '../semconv/error'
import { EXCEPTION_EVENT, OPENTRACING_ERROR_EVENT } from '../semconv/table'

const ofEvent = (keys: string[]): string[] => keys.map((key) => `event.${key}`)

export const [TYPE = '', MESSAGE = ''] = ofEvent(EXCEPTION_EVENT)
export const [LOGGED_TYPE = '', LOGGED_MESSAGE = ''] = ofEvent(OPENTRACING_ERROR_EVENT)
export const STATUS = 'statusMessage'
export const OPERATION: string[] = ['resource.service.name', 'name']
export const THROWN: string = `(${TYPE} != "" || ${MESSAGE} != "")`
export const LOGGED: string = `${LOGGED_TYPE} != nil`

/** Labels that the page adds. */
export const ADDED = {
  /** For spans without an exception: the fields with their type and their message, and the condition for such spans. */
  typeField: 'typeField',
  messageField: 'messageField',
  source: 'source',
  /** The message stands for all others of its template. */
  example: 'example',
  /** For spans without a message: the condition that tells a call from other spans, its peer and its status code. */
  call: 'call',
  peer: 'peer',
  code: 'code',
} as const

export const withLabels = (one: Value, labels: Labels): Value => ({
  ...one,
  labels: { ...one.labels, ...labels },
})

/** The server names a missing attribute `nil`, or leaves its label out. */
export const label = (labels: Labels, key: string): string =>
  labels[key] === 'nil' ? '' : (labels[key] ?? '')

export const hasException = (labels: Labels): boolean =>
  Boolean(label(labels, TYPE) || label(labels, MESSAGE))

export const typeField = (labels: Labels): string =>
  hasException(labels) ? TYPE : label(labels, ADDED.typeField)

export const messageField = (labels: Labels): string =>
  hasException(labels) ? MESSAGE : label(labels, ADDED.messageField) || STATUS

export const isOfEvent = (field: string): boolean => field.startsWith('event.')

export const messageOf = (labels: Labels): string => label(labels, messageField(labels))

/** The type of the error, and the code that its attribute has instead of one. */
export function typeOf(labels: Labels): { type: string; code: string } {
  const field = typeField(labels)
  return isOfEvent(field) ? { type: label(labels, field), code: '' } : readType(label(labels, field))
}
