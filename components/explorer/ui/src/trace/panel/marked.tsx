// Marks the find text within values and messages.
import { useSignal } from '@preact/signals'
import { createContext, type VNode } from 'preact'
import { useContext, useEffect, useMemo } from 'preact/hooks'
import { plainPattern } from '../../traceql'
import type { TraceState } from '../state'

/** Marks in one text. */
const MARKS = 50
/** Milliseconds after the last key. */
const DELAY = 120

/** Its one group is the whole match. */
export const Phrase = createContext<RegExp | null>(null)

/** Ignores case and the length of white space, so that a phrase is found across lines. */
export const phraseOf = (text: string): RegExp | null =>
  text ? new RegExp(`(${plainPattern(text.slice(0, 1000)).replace(/\s+/g, '\\s+')})`, 'i') : null

/** The find text, once typing pauses. */
export function usePhrase(state: TraceState): RegExp | null {
  const text = useSignal(state.findText.peek().trim())
  useEffect(() => {
    let timer = 0
    const stop = state.findText.subscribe((typed) => {
      clearTimeout(timer)
      timer = window.setTimeout(() => (text.value = typed.trim()), DELAY)
    })
    return () => {
      stop()
      clearTimeout(timer)
    }
  }, [])
  return useMemo(() => phraseOf(text.value), [text.value])
}

export function Marked({ text }: { text: string }): VNode {
  const phrase = useContext(Phrase)
  const pieces = phrase ? text.split(phrase, 2 * MARKS) : []
  return (
    <>
      {pieces.map((piece, i) => (i % 2 ? <mark>{piece}</mark> : piece))}
      {text.slice(pieces.join('').length)}
    </>
  )
}
