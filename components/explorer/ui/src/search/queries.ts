// Recent and saved queries. They stay in this browser, apart for each user and tenant.
import { signal } from '@preact/signals'
import { tenant } from '../api/client'
import { redact } from '../auth/credential'
import { identity } from '../auth/identity'
import { isRelative } from '../range'
import type { Params } from '../route'
import { readLocal, writeLocal } from '../stored'

export type Kind = 'recent' | 'saved'

export interface StoredQuery {
  owner: string
  /** Unique for its owner. That of a recent query is its text. */
  name: string
  params: Params
}

/** Queries of one owner, and of all. */
const MOST: Record<Kind, [own: number, all: number]> = { recent: [20, 200], saved: [50, 500] }
export const MAX_NAME = 80
const MAX_CHARACTERS = 4000

const changes = signal(0)

const owner = (): string => JSON.stringify([identity.value?.mode, identity.value?.name, tenant.value])

function isQuery(value: unknown): value is StoredQuery {
  const { owner, name, params } = Object(value) as Partial<StoredQuery>
  return [owner, name, params?.['q'] ?? null, ...Object.values(params ?? {})].every(
    (v) => typeof v === 'string',
  )
}

/** Read each time, as other tabs write too. */
function readAll(kind: Kind): StoredQuery[] {
  const stored = readLocal(`vivace.queries.${kind}`)
  return Array.isArray(stored) ? stored.filter(isQuery).slice(0, MOST[kind][1]) : []
}

function writeAll(kind: Kind, all: StoredQuery[]): boolean {
  const isStored = writeLocal(`vivace.queries.${kind}`, all)
  changes.value++
  return isStored
}

/** The newest first. */
export function listQueries(kind: Kind): StoredQuery[] {
  void changes.value
  return readAll(kind).filter((query) => query.owner === owner())
}

/** All queries, without the current owner's of that name, or without all of theirs. */
const without = (kind: Kind, name?: string): StoredQuery[] =>
  readAll(kind).filter((query) => query.owner !== owner() || (name !== undefined && query.name !== name))

export const removeQueries = (kind: Kind, name?: string): void => void writeAll(kind, without(kind, name))

export function noteRecent(typed: string): void {
  const q = redact(typed)
  if (q === '' || q.length > MAX_CHARACTERS) return
  let own = 0
  const all = [{ owner: owner(), name: q, params: { q } }, ...without('recent', q)].filter(
    (query) => query.owner !== owner() || ++own <= MOST.recent[0],
  )
  writeAll('recent', all.slice(0, MOST.recent[1]))
}

/** Saves a search with its columns, its order and a range such as the last hour. Returns what went wrong, if anything. */
export function saveQuery(typedName: string, { q = '', cols, order, sort, from, to }: Params): string {
  const name = redact(typedName.trim()).slice(0, MAX_NAME)
  const params = { q: redact(q), cols, order, sort, from: isRelative({ to: to ?? '' }) ? from : undefined }
  if (Object.values(params).join('').length > MAX_CHARACTERS)
    return `Not saved: a query may have ${MAX_CHARACTERS.toLocaleString('en')} characters.`
  const others = without('saved', name)
  const [own, all] = MOST.saved
  if (others.length >= all || others.filter((query) => query.owner === owner()).length >= own)
    return `Not saved: the limit is ${own} queries for each user and tenant, and ${all} in all. Delete one first.`
  return writeAll('saved', [{ owner: owner(), name, params }, ...others])
    ? ''
    : "The browser's storage is full. This query lasts only until the page is reloaded."
}
