// Reads the tables of cases in core/semconv.
import { readFileSync } from 'node:fs'

/** The values of a case's lines that begin with a field. */
export type Case = (field: string) => string[]

export const attributesOf = (line: string): Record<string, string> =>
  Object.fromEntries(line ? line.split(' | ').map((pair) => pair.split('=')) : [])

export const readCases = (file: string): Case[] =>
  readFileSync(new URL(`../../../../core/semconv/${file}`, import.meta.url), 'utf8')
    .split('\n\n')
    .slice(1)
    .map(
      (text) => (field) =>
        text
          .split('\n')
          .flatMap((line) => (line.startsWith(`${field}: `) ? line.slice(field.length + 2) : [])),
    )
