import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useKeys } from '../filter/add'
import { resolveKey } from '../filter/typed'
import { useTyped } from '../filter/use-typed'
import { Combobox } from '../parts/combobox'
import { Toggle } from '../parts/common'
import { change, route } from '../route'
import { grouping, SERVICE, VERSION } from './groups'
import { scope } from './scope'

const PRESETS: [title: string, by: string][] = [
  ['Service', SERVICE],
  ['Version', `${SERVICE} ${VERSION}`],
  ['Operation', 'name'],
]

/** Chooses what the rate, error and duration charts are split by. */
export function GroupBy(): VNode {
  const wanted = useSignal(false)
  const keys = useKeys(wanted.value)
  const typed = useTyped()
  const chosen = grouping().join(' ')
  const custom = chosen !== '' && !PRESETS.some(([, by]) => by === chosen)
  const presets = PRESETS.slice(route.value.view === 'service' && chosen !== SERVICE ? 1 : 0)
  const choices: typeof PRESETS = custom ? [...presets, [chosen, chosen]] : presets
  return (
    <>
      <div class="choices" role="group" aria-label="Group by">
        <span class="muted">Group by</span>
        {choices.map(([title, by]) => (
          <Toggle key={by} on={by === chosen} onChange={(on) => change({ by: on ? by : undefined })}>
            {title}
          </Toggle>
        ))}
        <span onFocusCapture={() => (wanted.value = true)}>
          <Combobox
            label="Group by an attribute"
            placeholder="Any attribute"
            options={keys.options}
            loading={keys.loading}
            onPick={(text) =>
              typed.run(async () => change({ by: await resolveKey(text, scope.value.range) }))
            }
            onCancel={typed.clear}
          />
        </span>
      </div>
      {typed.message}
    </>
  )
}
