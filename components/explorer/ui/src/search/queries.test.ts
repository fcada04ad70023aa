import { beforeEach, expect, test, vi } from 'vitest'
import { tenant } from '../api/client'
import { identity } from '../auth/identity'
import { listQueries, noteRecent, removeQueries, saveQuery, type Kind } from './queries'

const storage = new Map<string, string>()
const setItem = vi.fn((key: string, text: string) => void storage.set(key, text))
vi.stubGlobal('localStorage', { getItem: (key: string) => storage.get(key) ?? null, setItem })
vi.stubGlobal('history', { replaceState: () => undefined })

const names = (kind: Kind): string[] => listQueries(kind).map(({ name }) => name)
const logIn = (name: string): void => {
  identity.value = { mode: 'oidc', name, access_policies: [], scopes: [], tenants: [], expiration: null }
}

beforeEach(() => {
  storage.clear()
  logIn('ada')
  tenant.value = 'blue'
})

test('the 20 newest queries are listed once each, without tokens', () => {
  for (let i = 0; i < 30; i++) noteRecent(`q${i}`)
  for (const text of ['q25', '', 'x'.repeat(4001), `tgw1_${'a'.repeat(66)}`]) noteRecent(text)
  expect(names('recent').slice(0, 3)).toEqual(['REDACTED', 'q25', 'q29'])
  expect(new Set(names('recent')).size).toBe(20)
})

test('other users and tenants neither see nor delete them', () => {
  noteRecent('{}')
  saveQuery('mine', { q: '{}' })
  for (const other of [() => logIn('bob'), () => (logIn('ada'), (tenant.value = 'green'))]) {
    other()
    expect([...names('recent'), ...names('saved')]).toEqual([])
    removeQueries('recent')
    removeQueries('saved', 'mine')
  }
  tenant.value = 'blue'
  expect([...names('recent'), ...names('saved')]).toEqual(['{}', 'mine'])
})

test('a saved query replaces that of its name, and no other', () => {
  for (let i = 0; i < 50; i++) expect(saveQuery(`n${i}`, { q: '{}', from: '1', to: '2' })).toBe('')
  expect(saveQuery('more', { q: '{}' })).toContain('the limit is 50')
  expect(saveQuery('n0', { q: '{ true }', from: '3h', cols: 'name', tenant: 'blue' })).toBe('')
  const [first, second] = listQueries('saved')
  expect([first?.params, second?.params]).toEqual([{ q: '{ true }', from: '3h', cols: 'name' }, { q: '{}' }])
  expect(names('saved')).toHaveLength(50)
})

test.each([
  '{',
  '7',
  '[null, 1, {"owner": 1}]',
  '[{"owner":"[\\"oidc\\",\\"ada\\",\\"blue\\"]","name":"a","params":{"q":1}}]',
])('damaged storage is replaced: %s', (text) => {
  storage.set('vivace.queries.recent', text)
  noteRecent('{}')
  expect(names('recent')).toEqual(['{}'])
})

test('with full storage, a query lasts for the page', () => {
  setItem.mockImplementationOnce(() => {
    throw new Error('quota')
  })
  expect(saveQuery('a', { q: '{}' })).toContain('storage is full')
  expect(saveQuery('b', { q: '{}' })).toBe('')
  expect(storage.get('vivace.queries.saved')).toMatch(/"b".*"a"/)
})
