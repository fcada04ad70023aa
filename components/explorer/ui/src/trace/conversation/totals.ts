import type { Usage } from './attributes'

type Tokens = number[]

const add = (a: Tokens = [0, 0], b: Tokens): Tokens => a.map((value, i) => value + (b[i] ?? 0))

/**
 * Tokens by model, the most first. Each call counts once: agents and further layers of instrumentation repeat the tokens
 * of the calls below them. As in core/skeleton/src/summary.rs; parents precede their children.
 */
export function totalsByModel(parent: ArrayLike<number>, usages: Map<number, Usage>): Usage[] {
  const models = new Map<string, Tokens>()
  /** Of all calls below a span, and of the nearest spans with tokens. */
  const below = new Map<number, { counted: Tokens; nearest: Tokens }>()
  for (let span = parent.length - 1; span >= 0; span--) {
    const usage = usages.get(span)
    if (!usage && !below.has(span)) continue
    let { counted, nearest } = below.get(span) ?? { counted: [0, 0], nearest: [0, 0] }
    if (usage?.tokens.some(Boolean)) {
      const { model, tokens } = usage
      const repeats = model
        ? tokens.some((own, i) => own > 0 && (own === counted[i] || own === nearest[i]))
        : counted.some(Boolean)
      if (!repeats) {
        models.set(model, add(models.get(model), tokens))
        counted = add(counted, tokens)
      }
      nearest = tokens
    }
    const up = parent[span] ?? -1
    below.set(up, {
      counted: add(below.get(up)?.counted, counted),
      nearest: add(below.get(up)?.nearest, nearest),
    })
  }
  const size = ({ tokens: [input = 0, output = 0] }: Usage): number => input + output
  return [...models].map(([model, tokens]) => ({ model, tokens })).sort((a, b) => size(b) - size(a))
}
