// The order in which calls, tools and other failed spans are shown, and the places that have a text.
import type { Step } from './calls'
import type { Turn } from './turns'

/** `number` counts the calls to models. */
export type Item = { span: Step; turn?: undefined } | { span: Turn['call']; turn: Turn; number: number }

/** Each step stands before the first call that starts after it. Those behind the last call are shown if it is the last of all. */
export function interleave(turns: Turn[], steps: Step[], isComplete: boolean): Item[] {
  const waiting = steps.toSorted((a, b) => b.start - a.start)
  const items: Item[] = []
  const showUntil = (time: number): void => {
    for (let span = waiting.at(-1); span && span.start < time; span = waiting.at(-1)) {
      items.push({ span })
      waiting.pop()
    }
  }
  turns.forEach((turn, i) => {
    showUntil(turn.call.start)
    items.push({ span: turn.call, turn, number: i + 1 })
  })
  if (isComplete) showUntil(Infinity)
  return items
}

export interface Hit {
  /** Of the span. */
  key: string
  /** The place of the message in its turn; undefined for the span's own line. */
  message?: number
}

export function findHits(items: Item[], pattern: RegExp): Hit[] {
  const has = (text: string): boolean => text.search(pattern) >= 0
  return items.flatMap(({ span: { key, name, failure = '' }, turn }) => [
    ...([name, failure].some(has) ? [{ key }] : []),
    ...(turn?.messages ?? []).flatMap(({ parts }, message) =>
      parts.some(({ label, text }) => has(label) || has(text)) ? [{ key, message }] : [],
    ),
  ])
}
