import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { IconButton } from '../parts/common'
import { link, route } from '../route'
import { listQueries, MAX_NAME, removeQueries, saveQuery, type Kind } from './queries'

function List({ kind, onPick }: { kind: Kind; onPick: () => void }): VNode {
  const queries = listQueries(kind)
  const { from, to, cols, order } = route.value.params
  if (queries.length === 0) return <p class="muted">None yet. They stay in this browser.</p>
  return (
    <ul>
      {queries.map(({ name, params }) => {
        const kept = kind === 'recent' ? { from, to, cols, order } : params['from'] ? {} : { from, to }
        return (
          <li key={name}>
            <a href={link('search', { ...kept, ...params })} title={params['q']} onClick={onPick}>
              {kind === 'saved' && <b>{name} </b>}
              <span class="code">{params['q']}</span>
            </a>
            <IconButton icon="close" label={`Delete ${name}`} onClick={() => removeQueries(kind, name)} />
          </li>
        )
      })}
    </ul>
  )
}

/** Saved and recent queries, below the query box. */
export function QueryLists({ onPick }: { onPick: () => void }): VNode {
  const name = useSignal('')
  const problem = useSignal('')
  const save = (event: Event): void => {
    event.preventDefault()
    problem.value = saveQuery(name.value, route.value.params)
    if (!problem.value) name.value = ''
  }
  const replaces = listQueries('saved').some((query) => query.name === name.value.trim())
  return (
    <div class="queries">
      <section aria-label="Saved queries">
        <form class="row-of-buttons" onSubmit={save}>
          <h2>Saved</h2>
          <input
            aria-label="Name of this search"
            placeholder="Name of this search"
            maxLength={MAX_NAME}
            value={name.value}
            onInput={(event) => (name.value = event.currentTarget.value)}
          />
          <button type="submit" disabled={name.value.trim() === ''}>
            {replaces ? 'Replace' : 'Save'}
          </button>
        </form>
        {problem.value && (
          <p class="error-text" role="alert">
            {problem.value}
          </p>
        )}
        <List kind="saved" onPick={onPick} />
      </section>
      <section aria-label="Recent queries">
        <div class="row-of-buttons">
          <h2>Recent</h2>
          <button type="button" class="quiet" onClick={() => removeQueries('recent')}>
            Clear
          </button>
        </div>
        <List kind="recent" onPick={onPick} />
      </section>
    </div>
  )
}
