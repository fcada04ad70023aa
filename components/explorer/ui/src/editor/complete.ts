import type { Completion, CompletionContext, CompletionResult } from '@codemirror/autocomplete'
import { loadKeys, loadValues } from '../api/tags'
import { currentRange } from '../range'
import { contextAt } from './context'

const FUNCTIONS: [label: string, apply: string, detail: string][] = [
  ['select', 'select(', 'more attributes'],
  ['count', 'count() > ', 'spans of a trace'],
  ['avg', 'avg(duration) > ', ''],
  ['max', 'max(duration) > ', ''],
  ['min', 'min(duration) > ', ''],
  ['sum', 'sum(duration) > ', ''],
  ['by', 'by(', 'group'],
  ['coalesce', 'coalesce()', 'ungroup'],
  ['rate', 'rate()', 'chart: spans per second'],
  ['count_over_time', 'count_over_time()', 'chart'],
  ['quantile_over_time', 'quantile_over_time(duration, 0.95)', 'chart'],
  ['avg_over_time', 'avg_over_time(duration)', 'chart'],
  ['max_over_time', 'max_over_time(duration)', 'chart'],
  ['min_over_time', 'min_over_time(duration)', 'chart'],
  ['sum_over_time', 'sum_over_time(', 'chart'],
  ['histogram_over_time', 'histogram_over_time(duration)', 'chart'],
]

/** Keys and values are those of the data, asked from the server as one types. */
export async function complete(context: CompletionContext): Promise<CompletionResult | null> {
  const text = context.state.doc.toString()
  const place = contextAt(text, context.pos)
  if (!place) return null
  const abort = new AbortController()
  context.addEventListener('abort', () => abort.abort())
  const ofParent = place.kind === 'key' && place.scope === 'parent'
  const options = async (): Promise<Completion[]> => {
    switch (place.kind) {
      case 'function':
        return FUNCTIONS.map(([label, apply, detail]) => ({ label, apply, detail }))
      case 'value': {
        const values = await loadValues(place.attribute, text, currentRange(), abort.signal)
        return values.map(({ literal }) => ({ label: literal }))
      }
      case 'key':
      case 'attribute': {
        const keys = await loadKeys(currentRange())
        if (ofParent) {
          const own = keys.filter(({ scope }) => scope === 'span' || scope === 'resource')
          return own.map(({ text }, i) => ({ label: `parent.${text}`, boost: -i / 100 }))
        }
        return keys
          .filter(({ scope }) => place.kind === 'attribute' || scope === place.scope)
          .map(({ text, scope }, i) => ({
            label: text,
            detail: scope === 'intrinsic' ? 'every span' : '',
            boost: -i / 100,
          }))
      }
    }
  }
  try {
    // The keys of the parent would double the list, so they come only after `parent.`.
    const validFor = (word: string) =>
      /^[^\s{}()=!<>&|,]*$/.test(word) && word.startsWith('parent.') === ofParent
    return { from: place.from, options: await options(), validFor }
  } catch {
    // Completion is a help; the search itself says what is wrong with the server.
    return null
  }
}
