/** `j` and `k` lead to the rows of a search from anywhere but a field. Within the rows, the arrow keys do too, and `x` selects. */
export function onRowKey(event: KeyboardEvent): void {
  const target = event.composedPath()[0] as HTMLElement
  const isTyping = target.closest?.('input:not([type=checkbox]), textarea, select, [contenteditable], dialog')
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return
  const rows = Array.from(document.querySelectorAll('.results tbody tr'))
  const here = rows.findIndex((row) => row.contains(target))
  const [next, previous] = [Math.min(here + 1, rows.length - 1), Math.max(here - 1, 0)]
  const top = document.querySelector('main')?.getBoundingClientRect().top ?? 0
  const inSight = (): number => rows.findIndex((row) => row.getBoundingClientRect().top >= top)
  const moves: Record<string, number> =
    here >= 0
      ? { j: next, ArrowDown: next, k: previous, ArrowUp: previous, Home: 0, End: rows.length - 1 }
      : { j: inSight(), k: inSight() }
  const link = rows[moves[event.key] ?? -1]?.querySelector<HTMLElement>('.root')
  if (event.key === 'x') rows[here]?.querySelector('input')?.click()
  if (!link) return
  event.preventDefault()
  link.focus()
}
