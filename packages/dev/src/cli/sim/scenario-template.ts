/**
 * The scenario that whoever has none begins with: it runs as it is, and shows where everything goes.
 */
import type { System } from 'holdfast/internal'

/** For a declared system: it asks for the first thing that can be asked for. */
export function firstScenario({ services }: System): string {
  const [first] = services.flatMap(({ contract }) =>
    Object.values(contract['~contract'].operations).filter(({ kind }) => kind !== 'event'),
  )
  const { contract, name } = first ?? { contract: 'orders', name: 'place' }
  return [
    "import type { Scenario } from 'holdfast-dev/sim'",
    '',
    'export const scenario: Scenario = {',
    '  load: (w) =>',
    '    w.many(20, async (n) => {',
    `      const body = { n } // what ${contract}.${name} takes`,
    `      await w.request('${contract}', { method: 'POST', path: '/${contract}/${name}', body })`,
    `      // or, typed: await w.client(${contract}).${name}(body)`,
    '    }),',
    '  settled: {',
    "    // 'nothing is charged twice': async ({ sql }) =>",
    `    //   (await sql('${contract}')\`select id from charges group by id having count(*) > 1\`).length === 0,`,
    '  },',
    '}',
  ].join('\n')
}

/** For a program that knows nothing of Holdfast; `schema` is where its tables are, if that is known. */
export function firstPlainScenario(name: string, file: string, schema?: string): string {
  return [
    "import type { Scenario } from 'holdfast-dev/sim'",
    '',
    'export const scenario: Scenario = {',
    '  services: {',
    `    '${name}': {`,
    `      entry: new URL('./${file}', import.meta.url),`,
    `      ${schema === undefined ? '// ' : ''}schema: new URL('./${schema ?? 'schema.sql'}', import.meta.url),`,
    "      // env: { PAYMENTS_URL: 'http://payments' }, // the name of another entry here",
    '    },',
    '  },',
    '  load: (w) =>',
    '    w.many(20, async (n) => {',
    `      await w.request('${name}', { method: 'POST', path: '/', body: { n } })`,
    '    }),',
    '  // always: {',
    "  //   'nothing is charged twice': async ({ sql }) =>",
    `  //     (await sql('${name}')\`select id from charges group by id having count(*) > 1\`).length === 0,`,
    '  // },',
    '}',
  ].join('\n')
}
