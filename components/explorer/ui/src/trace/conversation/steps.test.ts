import { expect, test } from 'vitest'
import { phraseOf } from '../panel/marked'
import { usageOf } from './attributes'
import type { Step } from './calls'
import { findHits, interleave } from './steps'
import { totalsByModel } from './totals'
import type { Turn } from './turns'

const step = (key: string, start: number): Step => ({
  key,
  service: '',
  name: key,
  start,
  length: 1,
  error: false,
  isTool: true,
})
const turn = (key: string, start: number, ...texts: string[]): Turn => ({
  call: { ...step(key, start), facts: [], prompt: [], answer: [], limit: undefined },
  messages: texts.map((text) => ({
    role: 'user',
    parts: [{ label: '', text }],
    finishReason: '',
    output: false,
    sources: [],
  })),
  repeated: 0,
})
const turns = [turn('first', 0, 'Hello', 'A full\nRefund (net)'), turn('second', 10, 'Bye')]
const steps = [step('last', 20), { ...step('refund', 5), failure: 'timed out' }]

test('tools stand between the calls; later ones wait for later calls', () => {
  const keys = (isComplete: boolean): string[] =>
    interleave(turns, steps, isComplete).map(({ span }) => span.key)
  expect(keys(false)).toEqual(['first', 'refund', 'second'])
  expect(keys(true)).toEqual(['first', 'refund', 'second', 'last'])
})

test.each([
  ['full refund (', [{ key: 'first', message: 1 }]],
  ['REFUND', [{ key: 'first', message: 1 }, { key: 'refund' }]],
  ['timed out', [{ key: 'refund' }]],
  ['.*', []],
])('%s is found in messages, names and errors', (text, hits) => {
  expect(findHits(interleave(turns, steps, true), phraseOf(text) ?? /^/)).toEqual(hits)
})

// Each span is `parent model input output`.
test.each([
  ['an agent with the sum of its calls', ['-1 a 30 3', '0 a 10 1', '0 a 20 2'], ['a 30 3']],
  ['layers that differ in cached tokens', ['-1 a 12 1', '0  0 0', '1 a 10 1'], ['a 10 1']],
  ['a sum without a model', ['-1  99 9', '0 a 10 1'], ['a 10 1']],
  ['a call whose tool calls a model', ['-1 a 8000 5', '0  0 0', '1 b 8300 7'], ['b 8300 7', 'a 8000 5']],
])('tokens count once with %s', (_, lines, expected) => {
  const rows = lines.map((line) => line.split(' '))
  const keys = ['', 'llm.model_name', 'gen_ai.usage.prompt_tokens', 'gen_ai.usage.output_tokens']
  const usages = new Map(rows.map((row, i) => [i, usageOf((key) => row[keys.indexOf(key)] ?? '')]))
  const totals = totalsByModel(
    rows.map(([parent]) => Number(parent)),
    usages,
  )
  expect(totals.map(({ model, tokens }) => [model, ...tokens].join(' '))).toEqual(expected)
})
