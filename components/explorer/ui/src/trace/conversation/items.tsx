import type { VNode } from 'preact'
import { count, duration } from '../../format'
import { serviceClass } from '../../parts/common'
import { Icon } from '../../parts/icon'
import { MessageItem } from '../panel/conversation'
import { Marked } from '../panel/marked'
import { Text, Truncated } from '../panel/value'
import type { CallSpan, Source } from './calls'
import type { Hit, Item } from './steps'

function Title(props: { span: CallSpan; prefix: string; facts: string[]; source: Source }): VNode {
  const { span, prefix, facts, source } = props
  return (
    <>
      <span class="dot" /> {span.error && <Icon name="alert" label="failed" />}{' '}
      <button type="button" class="link" title="Show this span" onClick={() => source.show(span.key)}>
        <span>
          {prefix}
          <Marked text={span.name || 'unnamed'} />
        </span>
      </button>{' '}
      <span class="muted">{facts.join(' · ')}</span>
    </>
  )
}

/** A call with the messages that it adds, a tool, or another span that has failed. `hit` is the current match, if it is here. */
export function ItemView({ item, source, hit }: { item: Item; source: Source; hit: Hit | undefined }): VNode {
  const { span, turn } = item
  const current = hit && hit.message === undefined ? 'current' : ''
  const failure = span.error && (
    <p class="error-text">
      <Text text={span.failure || 'Failed, without a message'} />
    </p>
  )
  if (!turn) {
    const facts = [item.span.isTool ? 'tool' : span.service, duration(span.length)]
    return (
      <li class={`step ${serviceClass(span.service)} ${span.error ? 'failed' : ''} ${current}`}>
        <Title span={span} prefix="" facts={facts} source={source} />
        {failure}
      </li>
    )
  }
  const { call, messages, repeated } = turn
  const facts = [
    ...call.facts,
    duration(call.length),
    ...(repeated > 0 ? [count(repeated, 'earlier message')] : []),
  ]
  return (
    <li class="turn">
      <div class={current}>
        <h2 class={serviceClass(call.service)}>
          <Title span={call} prefix={`${item.number}. `} facts={facts} source={source} />
        </h2>
        {failure}
      </div>
      {!call.prompt && (
        <p class="hint truncated">This prompt was not loaded: it is in the details of the span.</p>
      )}
      <ol class="messages">
        {messages.map((message, i) => (
          <MessageItem
            key={i}
            message={message}
            label={`message ${i + 1} of call ${item.number}`}
            isCurrent={hit?.message === i}
          />
        ))}
      </ol>
      {call.limit && <Truncated limit={call.limit} what="a message of this call" />}
    </li>
  )
}
