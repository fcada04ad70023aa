import { expect, test } from 'vitest'
import type { Children, Group, Row } from './api'
import { List, type Gap } from './tree'

const row = (n: number, name: string): Row => ({
  ref: `r${n}`,
  spanId: n.toString(16).padStart(16, '0'),
  service: 'job',
  name,
  startTimeUnixNano: String(1000 + n),
  durationNanos: '1',
  selfNanos: '1',
  status: 'unset',
  childCount: 0,
  descendantCount: 0,
  descendantErrorCount: 0,
})

const group = (name: string, members: Row[]): Group => ({
  ...row(0, name),
  group: name,
  spanCount: members.length,
  errorCount: 0,
  startTimeUnixNano: members[0]?.startTimeUnixNano ?? '',
  endTimeUnixNano: '2000',
  minDurationNanos: '1',
  maxDurationNanos: '1',
})

/** Pages of three, in which `item` is folded. The cursor of a pinned span leads to a page that is not. */
function page(all: Row[], { list, cursor = 'folded 0' }: Gap): Children {
  const [mode, from] = cursor.split(' ')
  const items = all.filter(({ name }) => name === 'item')
  const folds = !list.query.group && mode === 'folded' && items.length > 0
  const listed = list.query.group ? items : folds ? all.filter(({ name }) => name !== 'item') : all
  const rest = listed.filter(({ spanId }) => parseInt(spanId, 16) >= Number(from))
  return {
    spanCount: all.length,
    childCount: list.query.group ? items.length : all.length,
    spans: rest.slice(0, 3),
    groups: folds && from === '0' ? [group('item', items)] : [],
    ...(rest[3] ? { nextCursor: `${mode} ${parseInt(rest[3].spanId, 16)}` } : {}),
  }
}

const leaves = (list: List): (Row | Gap)[] =>
  list
    .entries()
    .flatMap((entry) =>
      entry.kind === 'group' ? leaves(entry.list) : [entry.kind === 'span' ? entry.row : entry],
    )

/** Each gap has as many spans as it says. The first one of a list that is not loaded stands for all. */
function expectSizes(shown: (Row | Gap)[], count: number, seed: number): void {
  const place = (leaf: Row | Gap | undefined, none: number): number =>
    leaf && 'ref' in leaf ? parseInt(leaf.spanId, 16) : none
  shown.forEach((leaf, i) => {
    if (!('kind' in leaf) || leaf.after === null) return
    const { count: said = 0, isExact = false } = leaf.list.sizeOf(leaf) ?? {}
    const between = place(shown[i + 1], count) - place(shown[i - 1], -1) - 1
    expect(isExact ? said : Math.max(said, between), `seed ${seed}`).toBe(between)
  })
}

test('whatever is pinned and loaded in whichever order, each span ends up in one row', () => {
  for (let seed = 1; seed <= 300; seed++) {
    let state = seed
    const random = (below: number): number => (state = (state * 48271) % 0x7fffffff) % below
    const share = random(3)
    const all = Array.from({ length: 1 + random(30) }, (_, n) =>
      row(n, random(3) < share ? 'item' : `step ${n}`),
    )
    const list = new List({ parent: 'root' }, all.length)
    for (let step = 0; step < 200; step++) {
      const gaps = leaves(list).filter((leaf) => 'kind' in leaf)
      const [gap, n] = [gaps[random(gaps.length || 1)], random(all.length)]
      const pinned = all[n]
      if (pinned && random(3) === 0) list.pin({ ...pinned, group: pinned.name, cursor: `flat ${n}` })
      else if (gap) gap.list.fill(gap, page(all, gap))
      const refs = leaves(list).flatMap((leaf) => ('ref' in leaf ? [leaf.ref] : []))
      expect(new Set(refs).size, `seed ${seed}`).toBe(refs.length)
      const measured = leaves(list).findLast((leaf) => 'kind' in leaf)
      if (measured && !measured.list.sizeOf(measured)) measured.list.measure(measured, page(all, measured))
      if (share === 0) expectSizes(leaves(list), all.length, seed)
      if (gaps.length === 0) break
    }
    const refs = leaves(list).map((leaf) => ('ref' in leaf ? leaf.ref : 'gap'))
    expect(refs.toSorted(), `seed ${seed}`).toEqual(all.map(({ ref }) => ref).toSorted())
  }
})
