/**
 * A scripted model, so that the recipe runs without an API key. Replace it with that of your provider, as in
 * `export const model = anthropic('claude-sonnet-4-5')`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MockLanguageModelV4 } from 'ai/test'

type Stream = Awaited<ReturnType<MockLanguageModelV4['doStream']>>['stream']

/** `LanguageModelV4StreamPart` of the package `@ai-sdk/provider`. */
export type StreamPart = Stream extends ReadableStream<infer Part> ? Part : never

const usage = {
  inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 1, text: 1, reasoning: 0 },
}

/** Streams some words, and then asks for the refund of an order if one is given. */
export function reply(
  words: AsyncIterable<string> | readonly string[],
  orderId?: string,
): { readonly stream: Stream } {
  async function* generate(): AsyncGenerator<StreamPart> {
    yield { type: 'text-start', id: 'text' }
    for await (const delta of words) yield { type: 'text-delta', id: 'text', delta }
    yield { type: 'text-end', id: 'text' }
    if (orderId !== undefined) {
      const input = JSON.stringify({ orderId })
      yield { type: 'tool-call', toolCallId: `call-${orderId}`, toolName: 'refund', input }
    }
    const unified = orderId === undefined ? 'stop' : 'tool-calls'
    yield { type: 'finish', finishReason: { unified, raw: undefined }, usage }
  }
  return { stream: ReadableStream.from(generate()) }
}

async function* speak(text: string): AsyncGenerator<string> {
  for (const word of text.split(' ')) yield await sleep(100, `${word} `)
}

export const model = new MockLanguageModelV4({
  doStream: async ({ prompt }) =>
    prompt.at(-1)?.role === 'tool'
      ? reply(speak('That is settled. Is there anything else?'))
      : reply(speak('I am sorry about your order. Shall I refund it?'), 'o1'),
})
