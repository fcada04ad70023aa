import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useId, useLayoutEffect, useRef } from 'preact/hooks'
import { explain } from '../api/http'
import { Toggle } from '../parts/common'
import { errorPlace } from '../query'
import type { Problem } from './api'
import {
  AS_JSON,
  fieldOf,
  fieldText,
  fieldValue,
  problemText,
  TYPES,
  type Field,
  type Section,
} from './fields'
import { getAt, setAt, type Json } from './json'
import { useAction } from './parts'

function Input(props: {
  field: Field
  value: unknown
  problems: Problem[]
  readOnly: boolean
  onInput: (text: string) => void
}): VNode {
  const { field, problems, readOnly } = props
  const { kind } = field
  const id = useId()
  // Kept apart from the document, which has no room for half a number.
  const text = useSignal(fieldText(field, props.value))
  const enter = (next: string): void => props.onInput((text.value = next))
  const hint = field.hint || (kind === 'lines' ? 'One per line' : '')
  const shared = { id, 'aria-invalid': problems.length > 0, 'aria-describedby': `${id}-notes` }
  const typed = {
    ...shared,
    readOnly,
    value: text.value,
    placeholder: field.fallback ?? '',
    spellcheck: false,
    onInput: ({ currentTarget }: { currentTarget: { value: string } }) => enter(currentTarget.value),
  }
  const isArea = kind === 'lines' || kind === 'code' || kind === 'json'
  return (
    <div class={`field ${isArea ? 'field-wide' : ''} ${kind === 'check' ? 'field-check' : ''}`}>
      <label for={id}>{field.label}</label>
      {Array.isArray(kind) ? (
        <select
          {...shared}
          disabled={readOnly}
          value={text.value || kind[0]}
          onChange={(event) => enter(event.currentTarget.value)}
        >
          {[...new Set([...kind, text.value])].filter(Boolean).map((option) => (
            <option key={option}>{option}</option>
          ))}
        </select>
      ) : kind === 'check' ? (
        <input
          {...shared}
          type="checkbox"
          disabled={readOnly}
          checked={text.value === 'true'}
          onChange={(event) => enter(String(event.currentTarget.checked))}
        />
      ) : isArea ? (
        <textarea {...typed} class="code" rows={Math.min(18, Math.max(2, text.value.split('\n').length))} />
      ) : kind === 'time' ? (
        <input {...typed} type="datetime-local" step="1" />
      ) : (
        <input {...typed} type="text" autocomplete="off" />
      )}
      <div id={`${id}-notes`} class="field-notes">
        {problems.map((problem, i) => (
          <p key={i} class="error-text">
            {problemText(problem, field)}
          </p>
        ))}
        {hint && <p class="muted">{hint}</p>}
      </div>
    </div>
  )
}

export interface Editing {
  title: string
  document: Json
  sections: (document: Json) => Section[]
  /** Gives the problems that keep the dialog open. Without it the document is only shown. */
  submit: ((document: Json) => Promise<Problem[]>) | null
}

/** Edits a policy or the settings, in fields or as JSON. Keys without a field stay as they are. */
export function FormDialog({ editing, onClose }: { editing: Editing; onClose: () => void }): VNode {
  const { title, submit } = editing
  const dialog = useRef<HTMLDialogElement>(null)
  const edited = useSignal(editing.document)
  const asJson = useSignal(false)
  const problems = useSignal<Problem[]>([])
  /** Of JSON that is being typed. */
  const syntax = useSignal<Problem[]>([])
  const refusals = useSignal(0)
  const action = useAction()
  useLayoutEffect(() => {
    dialog.current?.showModal()
    dialog.current?.querySelector('input')?.focus()
  }, [])
  useEffect(() => {
    const input = dialog.current?.querySelector<HTMLElement>('[aria-invalid="true"]')
    input?.focus()
    const inQuery = problems.peek().find(({ path }) => path === 'body.query')
    if (!inQuery || asJson.peek() || !(input instanceof HTMLTextAreaElement)) return
    const place = errorPlace(input.value, inQuery.message)
    if (place) input.setSelectionRange(place.from, place.to)
  }, [refusals.value])

  const sections = asJson.value ? AS_JSON : editing.sections(edited.value)
  const fields = sections.flatMap((section) => section.fields)
  const refuse = (found: Problem[]): void => {
    problems.value = found
    refusals.value++
  }
  const enter = (field: Field, text: string): void => {
    const isType = field.path === 'type'
    problems.value = isType ? [] : problems.value.filter((problem) => fieldOf(fields, problem) !== field)
    try {
      edited.value = setAt(edited.value, field.path, fieldValue(field, text))
      if (isType) {
        const body = text === editing.document['type'] ? editing.document['body'] : TYPES.get(text)?.body
        edited.value = { ...edited.value, body }
      }
      if (isType || field.kind === 'json') syntax.value = []
    } catch (error) {
      syntax.value = [{ path: field.path, code: 'syntax', message: explain(error) }]
    }
  }
  const done = (event: Event): void => {
    event.preventDefault()
    if (syntax.value.length > 0) return refuse(syntax.value)
    action.run(async () => {
      const found = (await submit?.(edited.value)) ?? []
      if (found.length > 0) refuse(found)
      else dialog.current?.close()
    })
  }
  return (
    <dialog ref={dialog} class="help policy-form" aria-label={title} onClose={onClose}>
      <form onSubmit={done} noValidate>
        <header class="card-head">
          <h2>{title}</h2>
          <Toggle
            on={asJson.value}
            onChange={(on) => (syntax.value.length > 0 ? refuse(syntax.value) : (asJson.value = on))}
          >
            As JSON
          </Toggle>
        </header>
        {sections.map((section) => (
          <fieldset key={section.title}>
            <legend>{section.title}</legend>
            {section.fields.map((field) => (
              <Input
                key={field.path.startsWith('body') ? `${edited.value['type']} ${field.path}` : field.path}
                field={field}
                value={getAt(edited.value, field.path)}
                problems={problems.value.filter((problem) => fieldOf(fields, problem) === field)}
                readOnly={!submit}
                onInput={(text) => enter(field, text)}
              />
            ))}
          </fieldset>
        ))}
        {problems.value
          .filter((problem) => !fieldOf(fields, problem))
          .map((problem, i) => (
            <p key={i} class="failure" role="alert">
              {problemText(problem)}
            </p>
          ))}
        {action.failure}
        <p class="row-of-buttons">
          {submit && (
            <button type="submit" class="primary">
              {action.busy ? 'Checking…' : 'Preview'}
            </button>
          )}
          <button type="button" onClick={() => dialog.current?.close()}>
            {submit ? 'Cancel' : 'Close'}
          </button>
          {submit && <span class="muted">Nothing changes until you save.</span>}
        </p>
      </form>
    </dialog>
  )
}
