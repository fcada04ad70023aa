import type { Stats } from './stats'

/** One call of the sample. */
interface Sampled<Callee> {
  callee: Callee
  failed: boolean
  weight: number
}

/** Each callee's part of the weights; null if they add up to nothing. */
function shares<Callee>(answers: Sampled<Callee>[]): Map<Callee, number> | null {
  const total = answers.reduce((sum, { weight }) => sum + weight, 0)
  if (total === 0) return null
  const parts = new Map<Callee, number>()
  for (const { callee, weight } of answers) parts.set(callee, (parts.get(callee) ?? 0) + weight / total)
  return parts
}

/**
 * Divides the figures of a call between the services that answer it in a sample. Failed and successful calls are divided
 * apart, so that errors go to the callee that has them.
 */
export function splitByCallee<Callee>(stats: Stats, answers: Sampled<Callee>[]): Map<Callee, Stats> {
  const all = shares(answers) ?? shares(answers.map((answer) => ({ ...answer, weight: 1 })))
  const failed = shares(answers.filter((answer) => answer.failed)) ?? all
  const sound = shares(answers.filter((answer) => !answer.failed)) ?? all
  const parts = new Map<Callee, Stats>()
  for (const callee of all?.keys() ?? []) {
    const errors = stats.errors * (failed?.get(callee) ?? 0)
    const count = errors + (stats.count - stats.errors) * (sound?.get(callee) ?? 0)
    if (count > 0) parts.set(callee, { ...stats, count, errors })
  }
  return parts
}
