/**
 * The sidebars of the site. They follow the index pages, and every page in `docs/` must be in one of them.
 */
import { globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import type { DefaultTheme } from 'vitepress'
import { TOPICS } from './api/topics.ts'
import { sitePathOf } from './pages.ts'

type Item = DefaultTheme.SidebarItem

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
    '/library/': [page('docs/library/README.md'), ...listedIn('docs/index.md', 'The library')],
    '/sweep/': ['sweep/README', 'sweep/vendors', 'reference/sweep'].map((name) =>
      page(`docs/${name}.md`),
    ),
    '/services/': [
      page('docs/services/README.md'),
      ...listedIn('docs/services/README.md', 'All pages'),
    ],
    '/reference/': [
      ...listedIn('docs/index.md', 'Look something up'),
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

/** Returns a group for each item of the form `- **Title:** links` below a heading of an index page. */
function listedIn(index: string, heading: string): Item[] {
  const sections = readFileSync(index, 'utf8').split(/^## /m)
  const [, ...groups] = sections.find((each) => each.startsWith(heading))?.split(/^- \*\*/m) ?? []
  return groups.map((group) => ({
    text: group.slice(0, group.indexOf(':**')),
    collapsed: false,
    items: Array.from(group.matchAll(/\]\(([^)]+)\)/g), ([, file = '']) =>
      page(join(dirname(index), file)),
    ),
  }))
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
