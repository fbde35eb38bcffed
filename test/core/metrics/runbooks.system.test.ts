/**
 * Checks the runbooks against the generated alerts and the metrics.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parse } from 'yaml'
import { generateAlertRules } from '../../../packages/dev/src/slo/index.ts'
import { LABELS, METRICS, prometheusName } from '../../../src/core/metrics/definitions.ts'
import { read } from '../../architecture/source.ts'
import { anchorsOf, blocksOf, sectionsOf } from '../../repository/docs/page.ts'
import { shardedShop } from '../../support/kafka-shop/sharded/system.ts'
import { promtool } from '../../support/prometheus-server.ts'
import { mirror } from '../../support/reconciliation/system.ts'
import { notebook } from './notes.ts'

interface Rule {
  readonly alert?: string
  readonly annotations?: { readonly runbook?: string }
}

const queries = read('docs/**/*.md')
  .flatMap(({ text }) => blocksOf(text))
  .filter(({ info }) => info === 'promql')
  .flatMap(({ text }) => text.trim().split('\n'))

test('every alert names the runbook that describes it', () => {
  // The runbooks for services are subsections.
  const page = readFileSync('docs/reference/runbooks.md', 'utf8').replaceAll(/^### /gm, '## ')
  const sections = [...sectionsOf(page)]
  const alerts = [notebook, mirror, shardedShop]
    .flatMap((system): readonly { rules: Rule[] }[] => parse(generateAlertRules(system)).groups)
    .flatMap(({ rules }) => rules.filter(({ alert }) => alert !== undefined))

  assert.ok(alerts.length > 0)
  for (const { alert, annotations } of alerts) {
    const [title] = sections.find(([, text]) => text.includes(`\`${alert}\``)) ?? []
    const [anchor] = anchorsOf(`## ${title}`)
    assert.equal(
      annotations?.runbook,
      `node_modules/holdfast-dev/docs/reference/runbooks.md#${anchor}`,
    )
  }
})

test('the queries in the documentation are valid', async () => {
  const rules = queries.map((expr, index) => ({ record: `query_${index}`, expr }))

  await promtool(['check', 'rules', 'rules.yml'], {
    files: { 'rules.yml': JSON.stringify({ groups: [{ name: 'docs', rules }] }) },
  })
})

test('the queries in the documentation use only metrics and labels that exist', () => {
  const known = new Set([
    ...Object.values(METRICS).map(prometheusName),
    ...Object.values(LABELS).map((label) => label.replaceAll('.', '_')),
  ])
  const names = queries
    .join('\n')
    .replaceAll('_bucket[', '[')
    .match(/\b(holdfast|rpc|db|messaging)_\w+/g)

  assert.deepEqual(
    names?.filter((name) => !known.has(name)),
    [],
  )
})
