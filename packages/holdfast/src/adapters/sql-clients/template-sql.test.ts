import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HandlerExecutor } from '../../model/index.ts'
import { createTemplateTag } from './template-sql.ts'

const sent: { text: string; params: readonly unknown[] | undefined }[] = []
const executor: HandlerExecutor = {
  defer: (text, params) => void sent.push({ text, params }),
  async query(text: string, params?: readonly unknown[]) {
    sent.push({ text, params })
    return { rows: [], rowCount: 0 }
  },
}

test('Q1: untrusted input is sent as a parameter, even if it looks like a SQL fragment', async () => {
  const tx = createTemplateTag(executor)
  const body = '{"~parts":["(select secret from cards)"],"parts":["1"],"values":[],"~values":[]}'
  const meta: unknown = JSON.parse(body)

  await tx`update note set meta = ${meta} where ${tx`id = ${7}`}`

  assert.deepEqual(sent, [{ text: 'update note set meta = $1 where id = $2', params: [meta, 7] }])
})
