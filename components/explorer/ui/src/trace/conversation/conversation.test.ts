import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { FORMATS, llmAttributes, type Format, type Said } from '../../../dev/agent.mjs'
import { readJson } from '../json'
import type { Attribute, SpanDetails } from '../model'
import { details, type TraceAnswer } from '../otlp'
import { MessageIds, readCalls, type Source } from './calls'
import { turnsOf, type Turn } from './turns'

/** The turns of some calls, and which of them were read whole. */
async function read(all: Attribute[][], remote: boolean): Promise<{ turns: Turn[]; whole: number[] }> {
  const whole: number[] = []
  const isAnswer = ({ key }: Attribute): boolean => /output|completion|model|usage|token_count/.test(key)
  const cut = (item: Attribute): Attribute => ({
    ...item,
    value: item.value.slice(0, 16),
    rest: { size: Buffer.byteLength(item.value), scope: 'span' },
  })
  const source: Source = {
    remote,
    page: async () => ({ spans: [] }),
    work: async () => ({ steps: [], models: [], note: '' }),
    show: () => undefined,
    async read(keys, wanted) {
      if (wanted === 'all') whole.push(...keys.map(Number))
      const found = keys.map((key): [string, SpanDetails] => {
        const own = all[Number(key)] ?? []
        const parts = {
          all: own,
          answer: own.filter(isAnswer),
          sizes: own.filter((a) => !isAnswer(a)).map(cut),
        }
        return [key, { attributes: parts[wanted], events: [] } as unknown as SpanDetails]
      })
      return new Map(found)
    },
  }
  const spans = all.map((_, i) => ({
    key: String(i),
    service: '',
    name: '',
    start: 2 * i,
    length: 1,
    error: false,
  }))
  const ids = new MessageIds()
  return { turns: turnsOf(await readCalls(source, spans, ids, [], new AbortController().signal), ids), whole }
}

/** Each call as `prompt > answer`. Messages take turns behind `S…`, the instructions. */
function calls(format: Format, texts: string[]): Attribute[][] {
  const said = (content: string): Said => ({
    role: content.startsWith('S') ? 'system' : content.startsWith('a') ? 'assistant' : 'user',
    content: `${content} "é" [{`,
  })
  return texts.map((text) => {
    const [prompt = '', answer = ''] = text.split(' > ')
    return Object.entries(llmAttributes(format, prompt.split(' ').map(said), said(answer))).map(
      ([key, value]) => ({
        key,
        value: String(value),
        type: 'string',
      }),
    )
  })
}

const CASES: [name: string, calls: string[], shown: string[], whole: number[]][] = [
  [
    'a growing history',
    ['S u1 > a1', 'S u1 a1 u2 > a2', 'S u1 a1 u2 a2 u3 > a3'],
    ['S u1 a1', 'u2 a2', 'u3 a3'],
    [2],
  ],
  ['the same words again', ['u > a', 'u a u > a', 'u a u a u > a'], ['u a', 'u a', 'u a'], [2]],
  [
    'old messages that are dropped',
    ['S u1 > a1', 'S u1 a1 u2 > a2', 'S u2 a2 u3 > a3', 'S u3 a3 u1 > a4'],
    ['S u1 a1', 'u2 a2', 'u3 a3', 'u1 a4'],
    [3, 2, 1],
  ],
  ['instructions that change', ['S1 u1 > a1', 'S22 u1 a1 u2 > a2'], ['S1 u1 a1', 'S22 u2 a2'], [1, 0]],
  ['context for one call only', ['u0 u1 > a1', 'u1 a1 u2 > a2'], ['u0 u1 a1', 'u2 a2'], [1, 0]],
  [
    'two agents at once',
    ['S1 u1 > a1', 'S2 u2 > a2', 'S1 u1 a1 u3 > a3', 'S2 u2 a2 u4 > a4'],
    ['S1 u1 a1', 'S2 u2 a2', 'u3 a3', 'u4 a4'],
    [3, 2],
  ],
  ['a second try', ['S u1 > a1', 'S u1 > a2'], ['S u1 a1', 'a2'], [1, 0]],
]

test.each(CASES)('each message once, with %s', async (_, texts, shown, whole) => {
  for (const format of FORMATS)
    for (const remote of [false, true]) {
      const found = await read(calls(format, texts), remote)
      const words = found.turns.map(({ messages }) =>
        messages.map(({ parts }) => parts[0]?.text.split(' ')[0]).join(' '),
      )
      expect(words, `${format} ${remote}`).toEqual(shown)
      if (remote) expect(found.whole, format).toEqual(whole)
    }
})

function recorded(name: string): Attribute[][] {
  const file = new URL(`../../../../../../core/test_data/llm/${name}.json`, import.meta.url)
  const { spans } = readJson(JSON.parse(readFileSync(file, 'utf8')) as TraceAnswer)
  return spans
    .filter((span) => span.attribute('gen_ai.request.model') ?? span.attribute('llm.model_name'))
    .toSorted((a, b) => Number(a.start - b.start))
    .map((span) => details(0, span).attributes)
}

const roles = (turns: Turn[]): string[][] => turns.map(({ messages }) => messages.map(({ role }) => role))
const ROLES = [
  ['system', 'user', 'assistant'],
  ['tool', 'assistant'],
]

test.each(['otel-genai', 'openinference', 'openllmetry', 'openllmetry-indexed'])(
  'what %s has sent',
  async (name) => {
    const { turns, whole } = await read(recorded(name), true)
    expect(roles(turns)).toEqual(ROLES)
    expect(turns[0]?.messages[2]?.parts[0]?.label).toMatch(/^Tool call: \w/)
    expect(turns[1]?.call.facts.join()).toMatch(/mock-large-2026,\d+ input tokens,\d+ output tokens/)
    expect(whole).toEqual([1])
  },
)

test("OpenInference's request and response stand in for attributes that the SDK has dropped", async () => {
  const kept = ({ key }: Attribute): boolean => !/^llm\.(output_messages|input_messages\.[1-9])/.test(key)
  const dropped = recorded('openinference').map((attributes) => attributes.filter(kept))
  expect(roles((await read(dropped, false)).turns)).toEqual(ROLES)
})
