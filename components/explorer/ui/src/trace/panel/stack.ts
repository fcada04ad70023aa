import type { Token } from './token'

/** Messages, such as `Caused by: …`, or the frames between two of them. */
export interface StackSection {
  frames: boolean
  lines: Token[][]
}

/** Indented lines, as Java, .NET, JavaScript and Python print frames; PHP's `#0`; Go's calls; Ruby's `file:1:in`. */
const FRAME = /^(\s+\S|#\d+ |created by |[\w./*()[\]-]+\(.*\)$|\S+:\d+:in )/
const LOCATED = /^\s+at \S|^\s+File ".*", line \d|^\s+\S+\.\w+:\d+|^#\d+ \S+\(\d+\)|^\S+:\d+:in /gm
/** Where a frame is in the source, if that follows its name. */
const LOCATION = /\([^()]*:\d+(?::\d+)?\)$| in \S+:line \d+$/
const MAX_FRAME_LENGTH = 1000
/** The first line of a Python frame, also in an exception group. Source lines and carets follow it. */
const PYTHON_FRAME = /^[\s|]+File "/
/** What stays in sight of a long run: its first lines and its last frames. */
const SHOWN = { first: 4, last: 2 }

export const isStackTrace = (key: string, text: string): boolean =>
  text.includes('\n') && (/stack(_?trace)?$/i.test(key) || (text.match(LOCATED)?.length ?? 0) >= 2)

export function formatStack(text: string): StackSection[] {
  const sections: StackSection[] = []
  for (const line of text.split(/\r?\n/)) {
    if (line.trim() === '') continue
    const short = line.length <= MAX_FRAME_LENGTH
    const frames = short && FRAME.test(line) && !/^\s*(Caused by|Suppressed|--->|\[cause\])/.test(line)
    if (sections.at(-1)?.frames !== frames) sections.push({ frames, lines: [] })
    const shown = frames ? line.replace(/^\t/, '  ') : line
    const at = (frames ? LOCATION.exec(shown)?.index : undefined) ?? shown.length
    sections.at(-1)?.lines.push([
      { text: shown.slice(0, at), style: frames ? '' : 'cause' },
      { text: shown.slice(at), style: 'comment' },
    ])
  }
  return sections
}

/** The range of lines to collapse, if any. Python has the innermost frame last, so that end shows whole frames. */
export function collapsedLines({ frames, lines }: StackSection): [from: number, to: number] | null {
  const starts = lines.flatMap(([first], i) => (PYTHON_FRAME.test(first?.text ?? '') ? [i] : []))
  const to = starts.slice(-SHOWN.last)[0] ?? lines.length - SHOWN.last
  return frames && to - SHOWN.first >= 3 ? [SHOWN.first, to] : null
}
