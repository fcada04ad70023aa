// Search results as files.
import type { FoundTrace } from '../api/search'
import { download } from '../download'
import { valuesOf } from './columns'
import { traceLink } from './links'

type Cell = string | number

function table(traces: FoundTrace[], columns: string[]): { head: string[]; rows: Cell[][] } {
  const fields: [name: string, value: (trace: FoundTrace) => Cell][] = [
    ['trace_id', (trace) => trace.id],
    ['start', (trace) => new Date(trace.startMs).toISOString()],
    ['root_service', (trace) => trace.rootService],
    ['root_name', (trace) => trace.rootName],
    ['duration_ms', (trace) => trace.duration / 1e6],
    ['spans', (trace) => trace.spanCount],
    ['errors', (trace) => trace.errorCount],
    ['matched_spans', (trace) => trace.matched],
    ['services', (trace) => trace.services.map(({ name }) => name).join(', ')],
    ...columns.map((column): (typeof fields)[number] => [column, (trace) => valuesOf(trace, column)]),
    ['url', (trace) => new URL(traceLink(trace), location.href).href],
  ]
  return {
    head: fields.map(([name]) => name),
    rows: traces.map((trace) => fields.map(([, value]) => value(trace))),
  }
}

/** Spreadsheets run what begins like this, also in quotes. Depending on the locale they begin a cell after `;` or a tab. */
const FORMULA = /(^|[;\t\r\n])(?=[ "\p{Cf}\p{Zs}]*[=+\-@＝＋－＠])/gu

function cell(value: Cell): string {
  const text = String(value)
  if (/^-?\d+(\.\d+)?$/.test(text)) return text
  return `"${text.replace(FORMULA, "$1'").replaceAll('"', '""')}"`
}

/** By RFC 4180. The byte order mark tells Excel that it is UTF-8. */
export function toCsv(traces: FoundTrace[], columns: string[]): string {
  const { head, rows } = table(traces, columns)
  return `\ufeff${[head, ...rows].map((row) => `${row.map(cell).join(',')}\r\n`).join('')}`
}

export function toJson(traces: FoundTrace[], columns: string[]): string {
  const { head, rows } = table(traces, columns)
  const objects = rows.map((row) => Object.fromEntries(head.map((name, i) => [name, row[i]])))
  return `${JSON.stringify(objects, null, 2)}\n`
}

export function exportTraces(format: 'csv' | 'json', traces: FoundTrace[], columns: string[]): void {
  const [write, type] = format === 'csv' ? [toCsv, 'text/csv'] : [toJson, 'application/json']
  download(new Blob([write(traces, columns)], { type }), `traces.${format}`)
}
