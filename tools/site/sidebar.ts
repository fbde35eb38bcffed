/**
 * The sidebars of the site. Every page in `docs/` must be in one of them.
 */
import { globSync, readFileSync } from 'node:fs'
import type { DefaultTheme } from 'vitepress'
import { TOPICS } from './api/topics.ts'
import { sitePathOf } from './pages.ts'

type Item = DefaultTheme.SidebarItem

/** The guides, by section. Each is listed under its own title. */
const GUIDES: Readonly<Record<string, readonly string[]>> = {
  'Get started': inFolder(
    'start',
    'install library tutorial concepts development from-other-queues market comparison',
  ),
  Build: inFolder(
    'build',
    'idempotent-routes services http-api raw-routes files live-updates call-edge event-edge background-work jobs work-queue workflows compensation schedules manage-work watch leaders dependencies external-services customer-urls other-languages serialization',
  ),
  Test: inFolder('test', 'testing sweep stubs simulation shard-rehearsal map conform'),
  'Users and access': inFolder('build', 'authentication multi-tenancy access-control'),
  'Add to an application': inFolder('build', 'mounting nestjs adopt adopt-events'),
  'Model data': inFolder(
    'build',
    'migrations consistency event-sourcing projections reconciliation version-vectors read-replicas sharding',
  ),
  Deploy: inFolder(
    'operate',
    'deploy containers kubernetes public-port mutual-tls postgres quorum brokers kafka doctor',
  ),
  Operate: inFolder(
    'operate',
    'runbooks repairs overrides console failed-work observability slos backup-and-restore upgrades scaling shard-moves',
  ),
}

/** The names of the pages in `docs/reference`, by section. */
const REFERENCES: Readonly<Record<string, string>> = {
  Reference: 'limitations installation api cli configuration errors glossary support',
  'Background work': 'library jobs workflows schedules leaders',
  Services: 'services http streaming calls events external-services mounting wire-protocol',
  'Users and access': 'authentication multi-tenancy access-control',
  Data: 'postgres consistency event-sourcing projections reconciliation version-vectors sharding',
  Operations: 'deployment containers brokers telemetry metrics console overrides',
  Testing: 'simulator findings',
}

function inFolder(folder: string, names: string): readonly string[] {
  return names.split(' ').map((name) => `docs/${folder}/${name}.md`)
}

/** Returns the sidebar for each part of the site, by the start of its paths. */
export function createSidebar(): Record<string, Item[]> {
  const internals = [
    {
      text: 'Design',
      items: [
        'ARCHITECTURE.md',
        'CONTRIBUTING.md',
        ...list('docs/contributing/*.md'),
        ...list('docs/design/*.md'),
      ].map(page),
    },
    { text: 'Decisions', items: ['docs/adr/README.md', ...list('docs/adr/0*.md')].map(page) },
  ]
  return {
    '/': Object.entries(GUIDES).map(([text, files], index) => ({
      text,
      collapsed: index > 2,
      items: files.map(page),
    })),
    '/reference/': [
      ...Object.entries(REFERENCES).map(([text, names]) => ({
        text,
        items: inFolder('reference', names).map(page),
      })),
      {
        text: 'API',
        items: TOPICS.map(({ name, title }) => ({ text: title, link: `/reference/api/${name}` })),
      },
    ],
    '/failures/': [page('docs/failures/README.md'), ...failureSections()],
    '/source/': [{ text: 'Examples', items: list('examples/*/README.md').map(page) }],
    '/adr/': internals,
    '/contributing/': internals,
    '/design/': internals,
  }
}

/** The table of failure modes has a row in bold before each group. */
function failureSections(): Item[] {
  const [, ...groups] = readFileSync('docs/failures/README.md', 'utf8').split(/^\| \*\*/m)
  return groups.map((group) => ({
    text: group.slice(0, group.indexOf('**')),
    collapsed: false,
    items: Array.from(group.matchAll(/^\| \w+ +\| \[[\w-]+\]\((.+?)\)/gm), ([, file]) =>
      page(`docs/failures/${file}`),
    ),
  }))
}

function list(pattern: string): readonly string[] {
  return globSync(pattern).toSorted()
}

function page(file: string): Item {
  const [, title = file] = /^# (.+)$/m.exec(readFileSync(file, 'utf8')) ?? []
  return {
    text: title.replaceAll('`', '').replaceAll('<', '&lt;'),
    link: `/${sitePathOf(file).replace(/(index)?\.md$/, '')}`,
  }
}
