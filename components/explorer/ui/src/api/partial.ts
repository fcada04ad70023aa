import { computed, signal } from '@preact/signals'

/** What the server adds to a response when it could not read all data, or hit a limit. */
export interface Status {
  status?: string | undefined
  message?: string | undefined
}

const MAX_MESSAGES = 3
const reported = signal<{ message: string; isPartial: boolean }[]>([])

const TIMES = /\d{4}-\d\d-\d\dT[\d:.]+Z/g

function messages(ofPartial: boolean): string[] {
  const own = reported.value.filter(({ isPartial }) => isPartial === ofPartial)
  const distinct = new Map(own.map(({ message }) => [message.replace(TIMES, ''), message]))
  return [...distinct.values()].slice(0, MAX_MESSAGES)
}

/** Why results on the page are incomplete. Of messages that differ only in a time, the last one stays. */
export const partialMessages = computed(() => messages(true))

/** What the server says about complete results, such as a lowered resolution. */
export const remarks = computed(() => messages(false))

/** Shows the message of a response until `shown` aborts, which a view does when it replaces the result. */
export function reportPartial({ status, message }: Status, shown: AbortSignal): void {
  const isPartial = status === 'PARTIAL'
  if ((!isPartial && !message) || shown.aborted) return
  const entry = { message: message || 'The server could not read all data.', isPartial }
  reported.value = [...reported.peek(), entry]
  shown.addEventListener('abort', () => {
    reported.value = reported.peek().filter((other) => other !== entry)
  })
}
