/**
 * The AI SDK calls `Math.random()`. The test kit lets its loop complete, as a worker does, but still refuses such a
 * call in the application's code.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generateText, tool, wrapLanguageModel } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'

type Generated = Awaited<ReturnType<MockLanguageModelV4['doGenerate']>>

const generate = (content: Generated['content']): Generated => ({
  content,
  finishReason: { unified: 'stop', raw: undefined },
  usage: {
    inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
    outputTokens: { total: 1, text: 1, reasoning: 0 },
  },
  warnings: [],
})

/** The SDK owns the loop, and each call of the model is a step. */
const declareChat = (content: Generated['content']) =>
  workflow({
    name: 'chat',
    input: z.string(),
    id: (id) => id,
    async run(w, prompt) {
      let turn = 0
      const model = wrapLanguageModel({
        model: new MockLanguageModelV4({ doGenerate: async () => generate(content) }),
        middleware: {
          // The result has no file, so it is stored as it is.
          wrapGenerate: ({ doGenerate }) =>
            w.step(`model:${(turn += 1)}`, () => doGenerate()) as Promise<Generated>,
        },
      })
      const tools = { dice: tool({ inputSchema: z.object({}), execute: () => Math.random() }) }
      return (await generateText({ model, prompt, tools, maxRetries: 0 })).text
    },
  })

test('the loop completes, and a warning names the package', async () => {
  const warnings: string[] = []
  process.on('warning', ({ message }) => warnings.push(message))
  const chat = declareChat([{ type: 'text', text: 'done' }])
  await using app = await startTestSystem({ workflows: [chat] })
  await app.workflows.start(chat, 'a')
  await app.settle()

  assert.equal((await app.workflows.get(chat, 'a'))?.result, 'done')
  assert.match(warnings.join(), /The package '@ai-sdk\/provider-utils' uses Math.random\(\)/)
})

test("the application's own code is still refused when the package calls it", async () => {
  const chat = declareChat([{ type: 'tool-call', toolCallId: '1', toolName: 'dice', input: '{}' }])
  const run = async (): Promise<void> => {
    await using app = await startTestSystem({ workflows: [chat] })
    await app.workflows.start(chat, 'a')
    await app.settle()
  }
  await assert.rejects(run, /uses Math.random\(\) after step 'model:1'/)
})
