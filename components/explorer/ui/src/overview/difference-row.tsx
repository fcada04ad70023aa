import type { VNode } from 'preact'
import { shortened } from '../format'
import { IconButton } from '../parts/common'
import { Icon } from '../parts/icon'
import { Shares } from '../parts/share-table'
import { addCondition, conditionText, withAnywhere, type Condition } from '../query'
import { change, link, type Params } from '../route'
import { below } from './below'
import { isMore, type Difference } from './differences'
import { VERSION } from './groups'
import { filterBy, scope } from './scope'

/** A value in words. A version means nothing without the services that have it. */
export type Naming = (item: Difference) => string

/** `selected` is the search for the spans that are compared with the others, or with `isBelow` for their ancestors. */
export function DifferenceRow(props: {
  item: Difference
  selected: Params
  isBelow?: boolean
  name: Naming
}): VNode {
  const { item, selected, isBelow, name } = props
  const condition: Condition = { attribute: item.attribute, operator: '=', value: item.literal }
  const same = item.same
    .toSorted((a, b) => Number(b.attribute === VERSION) - Number(a.attribute === VERSION))
    .map((other) => `${other.attribute} = ${shortened(name(other))}`)
  const [spans, text] = [selected['q'] ?? '', conditionText(condition)]
  const what = `${item.attribute} = ${item.value}`
  return (
    <tr>
      <td>
        <span class="muted">{item.attribute}</span>
        <br />
        {shortened(name(item))} {!isMore(item) && <span class="badge">less frequent</span>}
        {same.length === 1 && <p class="muted same">and {same[0]}</p>}
        {same.length > 1 && (
          <details class="muted same">
            <summary>
              and {same[0]}, and {same.length - 1} more
            </summary>
            {same.slice(1).join(', ')}
          </details>
        )}
      </td>
      <Shares selected={item.selected} others={item.others} />
      <td class="actions">
        <a
          class="icon-button"
          href={link('search', {
            ...selected,
            q: isBelow ? below(spans, text) : addCondition(spans, condition),
          })}
          title="Show traces"
          aria-label={`Show traces with ${what}`}
        >
          <Icon name="search" />
        </a>
        {isBelow ? (
          <IconButton
            icon="filter"
            label={`Only traces with ${what}`}
            onClick={() => change({ q: withAnywhere(scope.value.typed, text) })}
          />
        ) : (
          <>
            <IconButton icon="filter" label={`Only ${what}`} onClick={() => filterBy(condition)} />
            <IconButton
              icon="close"
              label={`Exclude ${what}`}
              onClick={() => filterBy({ ...condition, operator: '!=' })}
            />
          </>
        )}
      </td>
    </tr>
  )
}
