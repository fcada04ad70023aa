import { signal, useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { tenant } from '../api/client'
import { Toggle } from '../parts/common'
import { refreshes } from '../range'
import {
  checkSet,
  hasStatus,
  problemsOf,
  saveSet,
  type Counts,
  type Policy,
  type PolicySet,
  type Problem,
  type SavedSet,
  type Unit,
} from './api'
import {
  changes,
  content,
  deleted,
  firstSettings,
  isSampling,
  policyIndex,
  problemsOfPolicy,
  rebase,
  type Draft,
} from './draft'
import { policySections, SETTINGS, TYPES } from './fields'
import { FormDialog, type Editing } from './form'
import { ADMIN, mayEdit, useAction } from './parts'
import { PreviewResult, usePreview } from './preview'
import { PolicyTable } from './table'

/** Unsaved changes by tenant. They outlive the view, so that a look at an example trace does not lose them. */
const drafts = signal(new Map<string, Draft>())

addEventListener('beforeunload', (event) => {
  if (drafts.peek().size > 0) event.preventDefault()
})

function setDraft(owner: string, draft: Draft | null): void {
  const next = new Map(drafts.peek())
  if (draft && changes(draft.base, draft.set).length > 0) next.set(owner, draft)
  else next.delete(owner)
  drafts.value = next
}

const SOURCES = { configuration: 'from the configuration file', overrides: 'from the overrides file' }
const DEFAULT_KEEP = '5'

async function problemsIn(set: PolicySet): Promise<Problem[]> {
  try {
    await checkSet(set)
    return []
  } catch (error) {
    if (problemsOf(error).length === 0) throw error
    return problemsOf(error)
  }
}

/** A problem of the whole set does not keep a dialog open: it may take a second change to resolve. */
function editPolicy({ set }: Draft, index: number, accept: (set: PolicySet) => void): Editing {
  const old = set.policies[index]
  const submit: Editing['submit'] = async (document) => {
    const policy = { ...content(document as Policy), ...(old?.id && { id: old.id }) }
    // The server blames the later of two equal names, so the check has this policy last.
    const others = set.policies.toSpliced(index, 1)
    const problems = problemsOfPolicy(
      await problemsIn({ ...set, policies: [...others, policy] }),
      others.length,
    )
    if (problems.length === 0) accept({ ...set, policies: set.policies.toSpliced(index, 1, policy) })
    return problems
  }
  return {
    title: old ? `Policy ${old.name}` : 'New policy',
    document: old
      ? content(old)
      : { name: '', type: 'probabilistic', body: TYPES.get('probabilistic')?.body },
    sections: (document) => policySections(String(document['type'])),
    submit: mayEdit() ? submit : null,
  }
}

function editSettings({ set }: Draft, accept: (set: PolicySet) => void): Editing {
  const submit: Editing['submit'] = async (settings) => {
    const found = await problemsIn({ ...set, settings })
    const problems = found.filter((problem) => policyIndex(problem) === null && problem.code !== 'only_drop')
    if (problems.length === 0) accept({ ...set, settings })
    return problems
  }
  return {
    title: 'Settings',
    document: set.settings,
    sections: () => SETTINGS,
    submit: mayEdit() ? submit : null,
  }
}

/** The server's default policies, as a draft. */
function Defaults({ set, accept }: { set: PolicySet; accept: (set: PolicySet) => void }): VNode {
  const keep = useSignal(DEFAULT_KEEP)
  const action = useAction()
  const start = (event: Event): void => {
    event.preventDefault()
    action.run(async () => {
      const { policies } = await checkSet({ settings: { keep: `${keep.value}%` }, policies: [] })
      accept({ settings: firstSettings(set.settings), policies: policies.map(content) })
    })
  }
  return (
    <form onSubmit={start}>
      <p class="row-of-buttons">
        <label>
          Keep about{' '}
          <input
            class="percentage"
            type="number"
            min="0.001"
            max="100"
            step="any"
            required
            value={keep.value}
            onInput={(event) => (keep.value = event.currentTarget.value)}
          />{' '}
          % of the traces
        </label>
        <button type="submit" class="primary">
          Preview the default policies
        </button>
        <span class="muted">Errors, anomalies, every kind of trace, and a sample of the rest.</span>
      </p>
      {action.failure}
    </form>
  )
}

/** What saving does beyond changing policies. */
function consequences({ base, set }: Draft): string {
  const notes = [
    !isSampling(base) &&
      isSampling(set) &&
      'Saving turns sampling on: traces that no policy keeps are not stored.',
    isSampling(base) && !isSampling(set) && 'Saving turns sampling off: every trace is stored.',
    base.source !== 'stored' &&
      base.policies.length > 0 &&
      `After saving, policies ${SOURCES[base.source]} no longer apply to this tenant.`,
  ]
  return notes.filter(Boolean).join(' ')
}

function Conflict(props: { draft: Draft; latest: SavedSet; accept: (draft: Draft) => void }): VNode {
  const { draft, conflicts } = rebase(props.draft, props.latest)
  const theirs = changes(props.draft.base, props.latest)
  return (
    <div class="failure" role="alert">
      <p>
        <b>Version {props.latest.version} was saved while you were editing</b>
        {theirs.length > 0 && `: ${theirs.join(', ')}`}. Your changes are not saved.
        {conflicts.length > 0 &&
          ` Merging replaces that version's changes to ${conflicts.join(', ')} with yours.`}
      </p>
      <button type="button" onClick={() => props.accept(draft)}>
        Merge my changes
      </button>
    </div>
  )
}

/** Changes collect in a draft, which is previewed, and saved as one version. */
export function Editor(props: {
  saved: SavedSet
  total: Counts | undefined
  unit: Unit
  onSaved: (set: SavedSet) => void
}): VNode {
  const { saved } = props
  const owner = tenant.value
  const unsaved = drafts.value.get(owner)
  const draft = unsaved ?? { base: saved, set: saved }
  const { base, set } = draft
  const outdated = base.version !== saved.version
  const editing = useSignal<Editing | null>(null)
  const wantsPreview = useSignal(false)
  const justSaved = useSignal(-1)
  const action = useAction()
  const heading = useRef<HTMLHeadingElement>(null)
  const panel = useRef<HTMLElement>(null)
  const { settings, policies } = set
  const showsPreview = unsaved ? !outdated : wantsPreview.value
  const preview = usePreview(showsPreview ? { settings, policies } : null, saved.version)
  const problems = problemsOf(preview.error)
  useEffect(() => {
    panel.current?.scrollIntoView({ block: 'nearest' })
    // The button that had the focus may be gone.
    if (document.activeElement === document.body && unsaved) heading.current?.focus({ preventScroll: true })
  }, [unsaved, showsPreview])

  const accept = (next: PolicySet): void => setDraft(owner, { base, set: next })
  const finish = (): void => {
    setDraft(owner, null)
    heading.current?.focus()
  }
  const save = (): void =>
    action.run(async () => {
      try {
        const stored = await saveSet(set, base.version)
        justSaved.value = stored.version
        props.onSaved(stored)
        finish()
      } catch (error) {
        // The newest version shows the conflict, or that a write without an answer was made.
        refreshes.value++
        if (!hasStatus(error, 412)) throw error
      }
    })
  const hasRows = policies.length + deleted(base, set).length > 0
  return (
    <>
      <section class="card">
        <header class="card-head">
          <h2 ref={heading} tabIndex={-1}>
            Policies{' '}
            <span class="muted">
              {base.source === 'stored'
                ? `version ${base.version}`
                : base.policies.length > 0 && SOURCES[base.source]}
            </span>
          </h2>
          <span role="status">{justSaved.value === saved.version && !unsaved && 'Saved.'}</span>
          {mayEdit() && !unsaved && hasRows && (
            <Toggle on={wantsPreview.value} onChange={(on) => (wantsPreview.value = on)}>
              Try on recent traces
            </Toggle>
          )}
          <button type="button" onClick={() => (editing.value = editSettings(draft, accept))}>
            Settings
          </button>
          {mayEdit() && (
            <button
              type="button"
              onClick={() => (editing.value = editPolicy(draft, policies.length, accept))}
            >
              Add a policy
            </button>
          )}
        </header>
        {hasRows && (
          <PolicyTable
            draft={draft}
            total={props.total}
            unit={props.unit}
            problems={problems}
            onOpen={(index) => (editing.value = editPolicy(draft, index, accept))}
            onChange={(next) => accept({ settings, policies: next })}
          />
        )}
        {!hasRows && mayEdit() && <Defaults set={set} accept={accept} />}
        {!mayEdit() && (
          <p class="muted small">
            Read only: changes and previews need the scope <code>{ADMIN}</code>.
          </p>
        )}
      </section>
      {(unsaved || showsPreview) && (
        <section ref={panel} class={`card ${unsaved ? 'unsaved' : ''}`} aria-label="Preview">
          <header class="card-head">
            <h2>
              {unsaved ? 'Unsaved changes' : 'The current policies on recent traces'}{' '}
              <span class="muted">{changes(base, set).join(', ')}</span>
            </h2>
            {unsaved && (
              <>
                <button
                  type="button"
                  class="primary"
                  disabled={outdated || problems.length > 0}
                  onClick={save}
                >
                  {action.busy ? 'Saving…' : 'Save'}
                </button>
                <button type="button" onClick={finish}>
                  Discard
                </button>
              </>
            )}
          </header>
          {unsaved && action.failure}
          {outdated && <Conflict draft={draft} latest={saved} accept={(merged) => setDraft(owner, merged)} />}
          {unsaved && consequences(draft) && <p class="notice">{consequences(draft)}</p>}
          {showsPreview && <PreviewResult loaded={preview} />}
        </section>
      )}
      {editing.value && <FormDialog editing={editing.value} onClose={() => (editing.value = null)} />}
    </>
  )
}
