import { isStepCount, type LanguageModelMiddleware, streamText, tool, wrapLanguageModel } from 'ai'
import { quota, workflow } from 'holdfast'
import { z } from 'zod'
import { model, type StreamPart } from './model.ts'

const rate = quota({ name: 'model', maxPerKey: 20, per: '1m' }) // For each tenant.

export const agent = workflow({
  name: 'agent',
  input: z.object({ id: z.string(), prompt: z.string() }),
  id: ({ id }) => id,
  events: { decision: z.object({ callId: z.string(), isApproved: z.boolean() }) },
  output: z.object({ text: z.string(), callId: z.string().optional() }),
  async run(w, { prompt }) {
    let turn = 0
    const wrapStream: LanguageModelMiddleware['wrapStream'] = async ({ params }) => {
      const stored = await w.step(
        `model:${(turn += 1)}`, // Each call of the model is a step.
        async ({ write, signal }) => {
          const parts: StreamPart[] = [] // Its deltas are joined, which keeps a replay fast.
          const { stream } = await model.doStream({ ...params, abortSignal: signal })
          for await (const part of stream) {
            if (part.type === 'error') throw part.error
            if (part.type === 'text-delta') write({ text: part.delta })
            if (part.type === 'tool-call') write({ text: part.input, callId: part.toolCallId })
            const last = 'delta' in part && part.providerMetadata ? undefined : parts.at(-1)
            if ('delta' in part && last?.type === part.type) last.delta += part.delta
            else parts.push(part)
          }
          return parts
        },
        { rate, retry: { maxAttempts: 5 } },
      )
      return { stream: ReadableStream.from(stored as StreamPart[]) } // A step cannot store files.
    }
    const refund = tool({
      inputSchema: z.object({ orderId: z.string() }),
      async execute({ orderId }, { toolCallId }) {
        const decision = await w.wait(`approve:${toolCallId}`, 'decision', {
          timeout: '3d',
          match: ({ payload }) => payload.callId === toolCallId,
        })
        if (decision?.payload.isApproved !== true) return 'The user has not approved it.'
        await w.transaction(`refund:${toolCallId}`, async ({ tx }) => {
          await tx.query('insert into refunds (order_id) values ($1)', [orderId])
        })
        return 'Refunded.'
      },
    })
    const reply = streamText({
      model: wrapLanguageModel({ model, middleware: { wrapStream } }),
      prompt,
      tools: { refund },
      stopWhen: isStepCount(50),
      onError() {}, // The loop below throws the error, which fails the run.
    })
    for await (const part of reply.stream) if (part.type === 'error') throw part.error
    return reply.text
  },
})
