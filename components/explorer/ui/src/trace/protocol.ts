import type { Term } from '../condition'
import type { Usage } from './conversation/attributes'
import type { TraceSummary } from './files/read'
import type { SpanDetails, TraceData } from './model'
import type { Resources } from './resources'

/** What the page asks the worker for. Each request has a number, its answer the same. */
export type Request =
  /** With `maxBytes`, a larger trace is not read, nor one that the server has cut at its own limit. */
  | {
      type: 'load'
      urls: string[]
      headers: Record<string, string>
      id: string
      maxBytes?: number | undefined
    }
  | { type: 'open'; file: File }
  /** One trace of the file that was opened. */
  | { type: 'pick'; id: string }
  | { type: 'details'; index: number }
  | { type: 'find'; text: string; terms: Term[] }
  /** The spans with `access.redacted`. */
  | { type: 'outlined' }
  /** The calls to language models. */
  | { type: 'calls' }
  /** The spans of tools, and the tokens of the calls. */
  | { type: 'agent' }
  | { type: 'targets' }
  | { type: 'resources' }
  | { type: 'json' }

export type Answer =
  | { type: 'trace'; trace: TraceData | null; large?: true }
  | { type: 'file'; traces: TraceSummary[]; warnings: string[] }
  | { type: 'details'; details: SpanDetails }
  | { type: 'found'; spans: Uint32Array }
  | { type: 'agent'; tools: number[]; usages: Map<number, Usage> }
  | { type: 'targets'; targets: Map<number, string>; codes: Map<number, string> }
  | { type: 'resources'; resources: Resources }
  | { type: 'json'; blob: Blob }
  | { type: 'failed'; status: number; text: string; retryAfter: number }

export type Numbered<T> = T & { number: number }
