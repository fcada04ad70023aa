import type { ComponentChildren, VNode } from 'preact'
import { useContext } from 'preact/hooks'
import { CopyButton } from '../../parts/common'
import { Rest, type Display } from './attributes'
import type { Message } from './gen-ai'
import { Marked, Phrase } from './marked'
import { truncation } from './truncation'
import { formatted, Text, Truncated } from './value'

const CHARACTERS = 600

/** Markdown stays as it was written, and so does JSON that has the find text. */
export function MessageItem(props: {
  message: Message
  label: string
  isCurrent?: boolean
  children?: ComponentChildren
}): VNode {
  const { role, parts, finishReason } = props.message
  const phrase = useContext(Phrase)
  return (
    <li class={`${role === 'assistant' ? 'answer' : ''} ${props.isCurrent ? 'current' : ''}`}>
      <p class="role">
        <b>{role}</b> {finishReason && <span class="muted">finish reason: {finishReason}</span>}
        <CopyButton text={() => parts.map(({ text }) => text).join('\n')} label={`Copy ${props.label}`} />
      </p>
      {parts.map(({ label, text }, j) => (
        <div key={j} class="part" dir="auto">
          {label && (
            <p class="muted">
              <Marked text={label} />
            </p>
          )}
          {(!phrase?.test(text) && formatted('', text)) || <Text text={text} shown={CHARACTERS} />}
        </div>
      ))}
      {props.children}
    </li>
  )
}

/** The messages of one call to a language model. */
export function Messages(props: { messages: Message[]; facts: string[]; display: Display }): VNode {
  const { messages, facts, display } = props
  return (
    <section aria-label="Conversation">
      <h3>Conversation</h3>
      <p class="muted">{facts.join(' · ')}</p>
      <ol class="messages">
        {messages.map((message, i) => {
          const limit = message.sources.map((source) => truncation(source, display.limits)).find(Boolean)
          return (
            <MessageItem key={i} message={message} label={`message ${i + 1}`}>
              {message.sources.map((source) => (
                <Rest key={source.key} item={source} display={display} />
              ))}
              {limit && <Truncated limit={limit} />}
            </MessageItem>
          )
        })}
      </ol>
    </section>
  )
}
