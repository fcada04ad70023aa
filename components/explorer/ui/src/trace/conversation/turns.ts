import type { Message } from '../panel/gen-ai'
import type { Call, MessageIds } from './calls'

/** A call with what it adds to the conversation. */
export interface Turn {
  call: Call
  messages: Message[]
  /** How many of its messages earlier turns show. */
  repeated: number
}

/**
 * Shows each message once. A prompt repeats the beginning that it shares with an earlier call, and what was shown before
 * its last earlier answer. The second rule holds when old messages are dropped or the instructions change. Whatever follows
 * is new, even if the same was said before.
 */
export function turnsOf(calls: Call[], ids: MessageIds): Turn[] {
  /** A trie of the messages of all calls. */
  const beginnings = new Map<string, number>()
  const [shown, answers] = [new Set<number>(), new Set<number>()]
  let previous: Call | undefined
  // By their end: the span of an agent has the answer of the last call within it.
  return calls
    .toSorted((a, b) => a.start + a.length - (b.start + b.length) || b.start - a.start)
    .map((call) => {
      const prompt = call.prompt ?? []
      const all = [...prompt, ...call.answer]
      let [node, shared] = [0, 0]
      for (const message of call.prompt ? all : []) {
        const edge = `${node} ${ids.of(message)}`
        if (beginnings.has(edge)) shared++
        else beginnings.set(edge, beginnings.size + 1)
        node = beginnings.get(edge) ?? 0
      }
      const encloses = previous && call.start <= previous.start
      const isEcho =
        encloses && call.answer.every((message, i) => ids.of(message) === ids.of(previous?.answer[i]))
      const history = isEcho
        ? all.length
        : prompt.findLastIndex((message) => answers.has(ids.of(message))) + 1
      const messages = all.filter(
        (message, i) => i >= shared && (i >= history || !shown.has(ids.of(message))),
      )
      for (const message of messages) shown.add(ids.of(message))
      for (const message of call.answer) answers.add(ids.of(message))
      previous = call
      return { call, messages, repeated: all.length - messages.length }
    })
}
