// Reads the messages of a call to a language model. OpenTelemetry's conventions have had them in three places: JSON in
// `gen_ai.input.messages` and `gen_ai.output.messages`; one event for each message; and `gen_ai.prompt` and
// `gen_ai.completion`, as JSON or with an index in the key.
import { isObject, object, text, type Fields } from '../files/fields'
import type { Attribute, SpanDetails } from '../model'
import { parseLeniently } from './json'

export interface Part {
  /** Such as `Tool call: get_weather`; empty for plain text. */
  label: string
  text: string
}

export interface Message {
  role: string
  parts: Part[]
  finishReason: string
  /** The model gave it in this call. */
  output: boolean
  /** The attributes that end in this message. If one is truncated, it is here. */
  sources: Attribute[]
}

export interface Conversation {
  messages: Message[]
  /** The attributes and events that the messages show. */
  used: Set<object>
}

/** Attributes with whole lists of messages, in the order of a conversation, and the role of those that name none. */
const LISTS: [key: string, role: string][] = [
  ['gen_ai.system_instructions', 'system'],
  ['gen_ai.input.messages', 'user'],
  ['gen_ai.prompt', 'user'],
  ['gen_ai.output.messages', 'assistant'],
  ['gen_ai.completion', 'assistant'],
]
const INDEXED = /^(?:gen_ai\.(prompt|completion)|llm\.(input|output)_messages)\.(\d+)\.(?:message\.)?(.+)$/
const INDEXED_CALL = /^(?:tool_calls\.(\d+)\.(?:.*\.)?|function_call[._])(name|arguments)(?:_json)?$/
const INDEXED_PART = /^contents\.(\d+)\.message_content\.(type|text|.+\.url)$/
const MESSAGE_EVENT = /^gen_ai\.(?:(system|user|assistant|tool)\.message|choice)$/

const asText = (value: unknown): string => (typeof value === 'string' ? value : (JSON.stringify(value) ?? ''))
const decoded = (value: unknown): unknown =>
  typeof value === 'string' ? (parseLeniently(value) ?? value) : value
const list = (value: unknown): unknown[] =>
  Array.isArray(value) ? value : value === undefined || value === null ? [] : [value]

function toolCall(call: unknown): Part {
  const fields = { ...object(call), ...object(object(call)['function']) }
  return { label: `Tool call: ${text(fields['name'])}`, text: asText(fields['arguments'] ?? fields['input']) }
}

function part(value: unknown): Part {
  if (!isObject(value)) return { label: '', text: asText(value) }
  const { type, content = value['text'], ...rest } = value
  if (type === 'tool_call' || type === 'tool_use') return toolCall(value)
  if (type === 'tool_call_response' || type === 'tool_result')
    return { label: 'Tool result', text: asText(value['response'] ?? value['result'] ?? content) }
  if (type === 'blob') return { label: `Binary data ${text(value['mime_type'])}`, text: '' }
  const label = type === 'text' ? '' : type === 'reasoning' ? 'Reasoning' : text(type)
  return { label, text: asText(content ?? (Object.keys(rest).length > 0 ? rest : '')) }
}

/** A string is a list of parts only if it says so: otherwise it is JSON that somebody wrote. */
function contentParts(content: unknown): unknown[] {
  const parts = decoded(content)
  return Array.isArray(parts) && parts.length > 0 && parts.every((item) => 'type' in object(item))
    ? parts
    : list(content)
}

function message(given: Fields, role: string, sources: Attribute[]): Message {
  const inner = decoded(given['message'])
  const fields = { ...given, ...(typeof inner === 'string' ? { content: inner } : object(inner)) }
  return {
    role: text(fields['role']) || role,
    parts: [
      ...contentParts(fields['parts'] ?? fields['content']).map(part),
      ...list(decoded(fields['tool_calls'])).map(toolCall),
      ...list(decoded(fields['function_call'])).map(toolCall),
    ],
    finishReason: text(fields['finish_reason']),
    output: false,
    sources,
  }
}

function fromList(source: Attribute, role: string): Message[] {
  const value = decoded(source.value)
  const items = list(object(value)['messages'] ?? object(value)['choices'] ?? value)
  const isMessage = (item: unknown): boolean =>
    ['role', 'parts', 'message'].some((key) => key in object(item))
  if (!items.some(isMessage)) return [message({ content: source.value }, role, [source])]
  return items.map((item, i) =>
    message(isObject(item) ? item : { content: item }, role, i === items.length - 1 ? [source] : []),
  )
}

interface IndexedMessage {
  fields: Fields
  parts: Map<number, Fields>
  calls: Map<number, Fields>
  sources: Attribute[]
}

const inOrder = <T>(items: Map<number, T>): T[] =>
  [...items].toSorted(([a], [b]) => a - b).map(([, item]) => item)

/** Adds an attribute by what follows the index in its key. False if a message does not show it. */
function addField({ fields, parts, calls }: IndexedMessage, key: string, value: unknown): boolean {
  const add = (items: Map<number, Fields>, index: string, field: string): unknown =>
    items.set(Number(index), { ...items.get(Number(index)), [field]: value })
  const [, call = '-1', callField] = INDEXED_CALL.exec(key) ?? []
  const [, index = '', partField] = INDEXED_PART.exec(key) ?? []
  if (callField) add(calls, call, callField)
  else if (partField) add(parts, index, partField === 'type' ? 'type' : 'text')
  else if (['role', 'content', 'finish_reason'].includes(key)) fields[key] = value
  else return false
  return true
}

/** `gen_ai.prompt.0.content`, `gen_ai.completion.0.tool_calls.0.name`, and OpenInference's `llm.input_messages.0.…`. */
function fromIndexed(attributes: Attribute[], output: boolean): Message[] {
  const byIndex = new Map<number, IndexedMessage>()
  for (const source of attributes) {
    const [, own, other, index, key = ''] = INDEXED.exec(source.key) ?? []
    if (index === undefined || output !== (own === 'completion' || other === 'output')) continue
    const entry: IndexedMessage = byIndex.get(Number(index)) ?? {
      fields: {},
      parts: new Map(),
      calls: new Map(),
      sources: [],
    }
    if (!addField(entry, key, source.value)) continue
    byIndex.set(Number(index), entry)
    entry.sources.push(source)
  }
  return inOrder(byIndex).map(({ fields, parts, calls, sources }) => {
    // A part may repeat the content, or only mark the place of a tool call.
    const listed = inOrder(parts).filter((item) => item['type'] !== 'tool_use')
    const isRepeated = listed.some((item) => item['text'] === fields['content'])
    const all = [...(isRepeated ? [] : contentParts(fields['content'])), ...listed]
    const role = output ? 'assistant' : 'user'
    return message({ ...fields, parts: all, tool_calls: inOrder(calls) }, role, sources)
  })
}

/** OpenInference also has the request and the response. They are left when an SDK drops attributes beyond its limit. */
function fromBody(attributes: Attribute[], output: boolean): Message[] {
  const source = attributes.find(({ key }) => key === (output ? 'output.value' : 'input.value'))
  if (!source || !attributes.some(({ key }) => key.startsWith('llm.'))) return []
  const [first] = list(object(decoded(source.value))[output ? 'choices' : 'messages'])
  return (output ? 'message' : 'role') in object(first) ? fromList(source, output ? 'assistant' : 'user') : []
}

function fromAttributes(attributes: Attribute[]): Message[] {
  const lists = (output: boolean): Message[] =>
    LISTS.filter(([, role]) => (role === 'assistant') === output).flatMap(([key, role]) =>
      attributes.filter((item) => item.key === key).flatMap((item) => fromList(item, role)),
    )
  const answer = fromIndexed(attributes, true)
  const indexed = (output: boolean): Message[] => {
    const messages = output ? answer : fromIndexed(attributes, false)
    const whole = answer.length === 0 ? fromBody(attributes, output) : []
    return whole.length >= messages.length ? whole : messages
  }
  return [false, true].flatMap((output) => {
    const listed = lists(output)
    const others = listed.length > 0 ? fromIndexed(attributes, output) : indexed(output)
    return [...listed, ...others].map((found) => ({ ...found, output }))
  })
}

export function readConversation({
  attributes,
  events,
}: Pick<SpanDetails, 'attributes' | 'events'>): Conversation {
  const used = new Set<object>()
  const messages = fromAttributes(attributes)
  for (const event of events) {
    const named = MESSAGE_EVENT.exec(event.name)
    if (!named) {
      messages.push(...fromAttributes(event.attributes))
      continue
    }
    const fields = Object.fromEntries(event.attributes.map(({ key, value }) => [key, value]))
    const body = object(decoded(fields['gen_ai.event.content']))
    const read = message({ ...fields, ...body }, named[1] ?? 'assistant', event.attributes)
    // Without content capture the event has nothing to show as a message.
    if (read.parts.length === 0) continue
    messages.push({ ...read, output: !named[1] })
    used.add(event)
  }
  for (const { sources } of messages) for (const source of sources) used.add(source)
  return { messages, used }
}

/** Model and token usage, under their new and old names. */
export function modelFacts(attributes: Attribute[]): string[] {
  const value = (...keys: string[]): string | undefined =>
    keys.map((key) => attributes.find((item) => item.key === key)?.value).find(Boolean)
  const tokens = (kind: string, old: string): string | undefined => {
    const given = Number(
      value(`gen_ai.usage.${kind}_tokens`, `gen_ai.usage.${old}_tokens`, `llm.token_count.${old}`),
    )
    return Number.isNaN(given) ? undefined : `${given.toLocaleString('en')} ${kind} tokens`
  }
  return [
    value('gen_ai.provider.name', 'gen_ai.system', 'llm.provider', 'llm.system'),
    value('gen_ai.response.model', 'gen_ai.request.model', 'llm.model_name'),
    tokens('input', 'prompt'),
    tokens('output', 'completion'),
  ].filter((fact) => fact !== undefined)
}
