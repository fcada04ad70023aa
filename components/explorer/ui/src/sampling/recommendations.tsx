import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useRef } from 'preact/hooks'
import { Failure, Toggle } from '../parts/common'
import { useLoad } from '../parts/load'
import { refreshes } from '../range'
import { answerRecommendation, loadRecommendations, type Recommendation, type SavedSet } from './api'
import { isSampling, withRecommendation } from './draft'
import { mayEdit, useAction } from './parts'
import { PreviewResult, usePreview } from './preview'
import { limitText, ruleText } from './text'

type Answer = 'apply' | 'dismiss'

function Item(props: {
  item: Recommendation
  saved: SavedSet
  previewed: boolean
  onPreview: (on: boolean) => void
  onAnswer: (answer: Answer) => void
}): VNode {
  const { item, saved, previewed } = props
  const preview = usePreview(previewed ? withRecommendation(saved, item) : null, saved.version)
  return (
    <li>
      <div class="entry">
        <div>
          <p>{item.message}</p>
          {item.actions.map(({ policy_id, seed }) => (
            <p key={seed.name} class="muted">
              {policy_id ? 'Changes' : 'Adds'} <b>{seed.name}</b>: {ruleText(seed)}
              {limitText(seed) && `, at most ${limitText(seed)}`}
            </p>
          ))}
        </div>
        {mayEdit() && (
          <>
            <Toggle on={previewed} onChange={props.onPreview}>
              Preview
            </Toggle>
            <button type="button" onClick={() => props.onAnswer('apply')}>
              {isSampling(saved) ? 'Apply' : 'Apply and start sampling'}
            </button>
            <button type="button" onClick={() => props.onAnswer('dismiss')}>
              Dismiss
            </button>
          </>
        )}
      </div>
      {previewed && <PreviewResult loaded={preview} />}
    </li>
  )
}

/** The server's open recommendations for the saved set. */
export function Recommendations({ saved }: { saved: SavedSet }): VNode {
  const forced = useRef(false)
  const loaded = useLoad(`${saved.version} ${refreshes.value}`, (signal) => {
    const refresh = forced.current
    forced.current = false
    return loadRecommendations(refresh, signal)
  })
  const previewed = useSignal('')
  const answered = useSignal<{ id: string; answer: Answer } | null>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  const action = useAction()
  const send = (id: string, answer: Answer): void =>
    action.run(async () => {
      answered.value = null
      try {
        await answerRecommendation(id, answer)
        answered.value = { id, answer }
        heading.current?.focus()
      } finally {
        refreshes.value++
      }
    })
  const open = loaded.data?.filter(
    ({ id, applied, dismissed, stale }) => !applied && !dismissed && !stale && id !== answered.value?.id,
  )
  const analyse = (): void => {
    forced.current = true
    answered.value = null
    loaded.retry()
  }
  return (
    <section class="card" aria-label="Recommendations" aria-busy={loaded.loading || action.busy}>
      <header class="card-head">
        <h2 ref={heading} tabIndex={-1}>
          Recommendations
        </h2>
        <span role="status">
          {answered.value && (answered.value.answer === 'apply' ? 'Applied.' : 'Dismissed.')}
        </span>
        <button type="button" onClick={analyse}>
          {loaded.loading ? 'Analysing…' : 'Analyse again'}
        </button>
      </header>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      {action.failure}
      {open?.length === 0 && <p class="muted">None for the traffic of the last five minutes.</p>}
      <ul class="entries">
        {open?.map((item) => (
          <Item
            key={item.id}
            item={item}
            saved={saved}
            previewed={previewed.value === item.id}
            onPreview={(on) => (previewed.value = on ? item.id : '')}
            onAnswer={(answer) => send(item.id, answer)}
          />
        ))}
      </ul>
    </section>
  )
}
