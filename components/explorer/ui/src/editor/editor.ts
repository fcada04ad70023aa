import { autocompletion, closeBrackets } from '@codemirror/autocomplete'
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands'
import { Compartment, EditorState } from '@codemirror/state'
import { EditorView, keymap, placeholder } from '@codemirror/view'
import { complete } from './complete'
import { traceql } from './language'

const look = EditorView.theme({
  '&': { fontSize: '13px', color: 'var(--text)' },
  '&.cm-focused': { outline: 'none' },
  '.cm-content': {
    fontFamily: "ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace",
    padding: '5px 0',
  },
  '.cm-cursor': { borderLeftColor: 'var(--text)' },
  '.cm-placeholder': { color: 'var(--hint)', font: 'italic 1em system-ui, sans-serif' },
  '&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground': {
    background: 'var(--accent-soft)',
  },
  '.cm-tooltip': { background: 'var(--panel)', border: '1px solid var(--line)', borderRadius: '6px' },
  '.cm-tooltip-autocomplete > ul > li': { padding: '3px 8px' },
  '.cm-tooltip-autocomplete > ul > li[aria-selected]': {
    background: 'var(--accent)',
    color: 'var(--accent-text)',
  },
  '.cm-completionDetail': { fontStyle: 'normal', opacity: '0.8' },
})

export interface Editor {
  set: (text: string) => void
  setHint: (text: string) => void
  destroy: () => void
}

/**
 * Puts an editor into a shadow root. There its styles are style sheet objects, which the page's policy allows; in the page
 * itself it would add style elements.
 */
export function createEditor(
  host: HTMLElement,
  options: {
    text: string
    label: string
    onChange: (text: string) => void
    onSubmit: () => void
  },
): Editor {
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' })
  const submit = () => {
    options.onSubmit()
    return true
  }
  const leave = (view: EditorView): boolean => {
    view.contentDOM.blur()
    return true
  }
  const hint = new Compartment()
  const view = new EditorView({
    root,
    parent: root,
    state: EditorState.create({
      doc: options.text,
      extensions: [
        autocompletion({ override: [complete], icons: false }),
        closeBrackets(),
        history(),
        // Completion takes Enter and Escape while its list is open. With Shift, Enter begins a new line.
        keymap.of([
          { key: 'Enter', run: submit, shift: () => false },
          { key: 'Escape', run: leave },
          ...historyKeymap,
          ...defaultKeymap,
        ]),
        EditorView.lineWrapping,
        EditorView.contentAttributes.of({ 'aria-label': options.label }),
        hint.of([]),
        EditorView.updateListener.of((update) => {
          if (update.docChanged) options.onChange(update.state.doc.toString())
        }),
        traceql,
        look,
      ],
    }),
  })
  return {
    set: (text) => {
      if (text !== view.state.doc.toString())
        view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } })
    },
    setHint: (text) => view.dispatch({ effects: hint.reconfigure(placeholder(text)) }),
    destroy: () => view.destroy(),
  }
}
