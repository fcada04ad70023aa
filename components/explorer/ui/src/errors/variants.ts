/** Divides the messages of one template by the variable parts that are no IDs: error codes, and the names of a few things. */
import { sum } from '../api/metrics'
import { isRest, type Part } from './template'

interface Message {
  parts: Part[]
  /** Its spans. */
  value: number
}

export interface Variant<M> {
  messages: M[]
  /** The parts in which its messages agree, and differ from those of other variants. */
  places: number[]
}

/** A part with more values than this is an ID, and so is one that would make more variants. */
const FEW = 12
/** A value is frequent from so many stored spans on. Such values must have most spans: a rare code is no reason to mask all. */
const FREQUENT = 5
const MOST = 0.8
const FAILED_STATUS = /^[45]\d\d\W?$/
/** As `ORA-00060` and `E11000`. Further on in a message, such a word is more often an ID. */
const LEADING_CODE = /^[A-Z]+-?\d{3,5}\W?$/

function tellsApart(byText: Map<string, Message[]>, isLeading: boolean, weight: number): boolean {
  const isCode = (text: string): boolean => FAILED_STATUS.test(text) || (isLeading && LEADING_CODE.test(text))
  const counts = [...byText.values()].map((messages) => sum(messages.map(({ value }) => value)))
  const frequent = counts.filter((count) => count >= FREQUENT * weight)
  return [...byText.keys()].every(isCode) || (frequent.length > 1 && sum(frequent) >= MOST * sum(counts))
}

/** `weight` is what one stored span counts. */
export function variantsOf<M extends Message>(messages: M[], weight: number): Variant<M>[] {
  const parts = messages[0]?.parts ?? []
  let variants: Variant<M>[] = [{ messages, places: [] }]
  for (const [place, part] of parts.entries()) {
    if (!part.pattern || isRest(part)) continue
    const isLeading = place === 1 && parts[0]?.text === ''
    const divided = variants.flatMap((variant) => {
      const byText = Map.groupBy(variant.messages, (message) => message.parts[place]?.text ?? '')
      if (byText.size > FEW || !tellsApart(byText, isLeading, weight)) return [variant]
      return [...byText.values()].map((some) => ({ messages: some, places: [...variant.places, place] }))
    })
    if (divided.length <= FEW) variants = divided
  }
  return variants
}
