// What the attributes of a span say about its part in an agent's work. The worker reads them too.

/** The text of an attribute; empty if the span lacks it. */
export type Read = (key: string) => string

/** As in core/skeleton/src/llm.rs. */
const MODEL = ['gen_ai.response.model', 'gen_ai.request.model', 'llm.model_name', 'embedding.model_name']
const TOKENS = [
  ['gen_ai.usage.input_tokens', 'gen_ai.usage.prompt_tokens', 'llm.token_count.prompt'],
  ['gen_ai.usage.output_tokens', 'gen_ai.usage.completion_tokens', 'llm.token_count.completion'],
]

/** How OpenTelemetry, OpenInference, OpenLLMetry and the Vercel AI SDK mark the span of a tool. */
export const TOOL_MARKS: [key: string, value: RegExp][] = [
  ['gen_ai.operation.name', /^execute_tool$/],
  ['gen_ai.tool.name', /./],
  ['openinference.span.kind', /^tool$/i],
  ['traceloop.span.kind', /^tool$/],
  ['ai.toolCall.name', /./],
]

export const isTool = (read: Read): boolean => TOOL_MARKS.some(([key, value]) => value.test(read(key)))

export interface Usage {
  model: string
  /** Input and output. */
  tokens: number[]
}

export const usageOf = (read: Read): Usage => ({
  model: MODEL.map(read).find(Boolean) ?? '',
  tokens: TOKENS.map(
    (keys) => Math.floor(Number(keys.map(read).find((text) => /^\d[\d.]*$/.test(text)))) || 0,
  ),
})
