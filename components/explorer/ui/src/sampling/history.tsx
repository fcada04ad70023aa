import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useRef } from 'preact/hooks'
import { clock } from '../format'
import { Failure, Toggle } from '../parts/common'
import { useLoad } from '../parts/load'
import { refreshes } from '../range'
import { checkRollback, hasStatus, loadVersions, rollBack, type SavedSet, type Version } from './api'
import { changeOf, deleted, isSampling, modeOf } from './draft'
import { isObject, same } from './json'
import { mayEdit, useAction } from './parts'
import { PreviewResult, usePreview } from './preview'
import { limitText, ruleText } from './text'

/** The tenant before its first write. */
const FROM_FILES: Version = { version: 0, policy_set: null }

/** A stored set may be damaged, so nothing is assumed of it. */
function contents({ policy_set: set }: Version): string {
  if (!set) return 'The policies of the configuration or overrides file, if any'
  const policies = Array.isArray(set['policies']) ? set['policies'].filter(isObject) : []
  return policies.map((policy) => policy['name']).join(', ') || 'No policies'
}

/** What a rollback would change and keep, with the button that makes it. */
function Review(props: { version: number; saved: SavedSet; onRollBack: () => void }): VNode {
  const { version, saved } = props
  const loaded = useLoad(String(version), (signal) => checkRollback(version, signal))
  const set = loaded.data
  const preview = usePreview(set ? { settings: set.settings, policies: set.policies } : null, saved.version)
  if (loaded.loading) return <p class="muted">Loading…</p>
  if (!set) return <Failure error={loaded.error} retry={loaded.retry} />
  return (
    <>
      {set.policies
        .filter((policy) => changeOf(saved, policy))
        .map((policy) => (
          <p key={policy.name}>
            Restores <b>{policy.name}</b>: {ruleText(policy)}
            {limitText(policy) && `, at most ${limitText(policy)}`}
            {modeOf(policy) !== 'enforce' && ` (${modeOf(policy)})`}
          </p>
        ))}
      {deleted(saved, set).map(({ name }) => (
        <p key={name}>
          Deletes <b>{name}</b>
        </p>
      ))}
      {!same(saved.settings, set.settings) && <p>Changes the settings</p>}
      {isSampling(saved) !== isSampling(set) && (
        <p class="notice">Rolling back turns sampling {isSampling(set) ? 'on' : 'off'}.</p>
      )}
      <p class="row-of-buttons">
        <button type="button" class="primary" onClick={props.onRollBack}>
          Roll back to version {version}
        </button>
      </p>
      <PreviewResult loaded={preview} />
    </>
  )
}

/** The earlier versions of the saved set. */
export function History({ saved, onSaved }: { saved: SavedSet; onSaved: (set: SavedSet) => void }): VNode {
  const shown = useSignal(false)
  const loaded = useLoad(shown.value ? String(saved.version) : null, loadVersions)
  const reviewed = useSignal<number | null>(null)
  const restored = useSignal(-1)
  const heading = useRef<HTMLHeadingElement>(null)
  const action = useAction()
  const restore = (version: number): void =>
    action.run(async () => {
      try {
        const stored = await rollBack(version, saved.version)
        restored.value = stored.version
        reviewed.value = null
        onSaved(stored)
        heading.current?.focus()
      } catch (error) {
        refreshes.value++
        if (!hasStatus(error, 412)) throw error
        throw new Error('Another version was saved meanwhile, so nothing was rolled back. Review it again.')
      }
    })
  const earlier = loaded.data && [...loaded.data, FROM_FILES].filter(({ version }) => version < saved.version)
  return (
    <section class="card" aria-label="History" aria-busy={action.busy}>
      <header class="card-head">
        <h2 ref={heading} tabIndex={-1}>
          History
        </h2>
        <span role="status">{restored.value === saved.version && 'Rolled back.'}</span>
        <Toggle on={shown.value} onChange={(on) => (shown.value = on)}>
          Earlier versions
        </Toggle>
      </header>
      {shown.value && (
        <>
          {loaded.error !== undefined && !loaded.loading && (
            <Failure error={loaded.error} retry={loaded.retry} />
          )}
          {action.failure}
          <ul class="entries">
            {earlier?.map((one) => (
              <li key={one.version}>
                <div class="entry">
                  <div>
                    <p>
                      <b>Version {one.version}</b> {one.created_at && clock(Date.parse(one.created_at))}
                    </p>
                    <p class="muted">{contents(one)}</p>
                  </div>
                  {mayEdit() && (
                    <Toggle
                      on={reviewed.value === one.version}
                      onChange={(on) => (reviewed.value = on ? one.version : null)}
                    >
                      Review rollback
                    </Toggle>
                  )}
                </div>
                {reviewed.value === one.version && (
                  <Review version={one.version} saved={saved} onRollBack={() => restore(one.version)} />
                )}
              </li>
            ))}
          </ul>
        </>
      )}
    </section>
  )
}
