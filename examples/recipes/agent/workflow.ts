/** Up to 200 calls to a model. Its tokens are streamed, and each action waits for an approval. */
import { workflow } from 'holdfast'
import { agent, Chunk, Decision, Task } from './contract.ts'
import { database, model } from './dependencies.ts'

export const task = workflow(agent, database, {
  name: 'task',
  input: Task,
  id: ({ id }) => id,
  events: { decision: Decision },
  output: Chunk,
  async run(w, { id, prompt }) {
    const history = [prompt]
    for (let turn = 1; turn <= 200; turn += 1) {
      const { text, action } = await w.step(`think:${turn}`, async ({ use, write, signal }) => {
        const reply = await use(model).reply(history, (token) => write({ token }), signal)
        if (reply.action !== undefined) write({ turn, action: reply.action })
        return reply
      })
      w.progress({ done: turn })
      if (action === undefined) return text
      const decision = await w.wait(`decide:${turn}`, 'decision', {
        timeout: '3d',
        // Without this, a second click would approve the next action.
        match: ({ payload }) => payload.turn === turn,
      })
      if (decision === undefined) return w.abort('unanswered')
      if (decision.payload.isApproved)
        await w.transaction(`act:${turn}`, async ({ tx }) => {
          await tx.query('insert into actions values ($1, $2, $3)', [id, turn, action])
        })
      history.push(text, decision.payload.isApproved ? 'Done.' : 'The user has declined.')
    }
    return w.abort('tooManyTurns')
  },
})
