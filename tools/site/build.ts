/**
 * `npm run docs -- build`: builds the documentation site into `dist/site`.
 *
 * VitePress does not read `docs/` itself. It reads a copy that also has the generated pages.
 */
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { build } from 'vitepress'
import { extractApi } from './api/extract.ts'
import { renderApi } from './api/render.ts'
import { renderCommands } from './cli.ts'
import { collectPages } from './pages.ts'

const ROOT = '.holdfast/site'

/** Replaces the title and first paragraph of the home page. */
const HERO = `---
layout: home
title: Holdfast
titleTemplate: false
hero:
  name: Holdfast
  text: Backends that do not lose work or do it twice
  tagline: Jobs, workflows, events and idempotent routes for TypeScript, on the PostgreSQL database that you already have.
  actions:
    - { theme: brand, text: The library on one page, link: /library/ }
    - { theme: alt, text: Find bugs with the sweep, link: /sweep/ }
    - { theme: alt, text: Grow into services, link: /services/ }
---

`

const pages = collectPages()
const edit = (path: string, change: (text: string) => string) =>
  pages.set(path, change(String(pages.get(path))))

const api = renderApi(extractApi())
const commands = await renderCommands()
for (const [name, text] of api.pages) pages.set(`reference/api/${name}.md`, text)
edit('reference/api.md', (text) => `${text}\n${api.index}\n`)
edit('reference/cli.md', (text) => `${text}\n${commands}\n`)
edit('index.md', (text) => HERO + text.replace(/^# .*\n\n(.+\n)+/, ''))
pages.set(
  '.vitepress/config.ts',
  "export { config as default } from '../../../tools/site/config.ts'",
)
pages.set(
  '.vitepress/theme/index.ts',
  "export { default } from 'vitepress/theme'\nimport '../../../../tools/site/style.css'",
)
// Without this, Vite would find the repository's settings, whose target it does not know.
pages.set('tsconfig.json', '{}')

rmSync(ROOT, { recursive: true, force: true })
for (const [path, content] of pages) {
  mkdirSync(dirname(join(ROOT, path)), { recursive: true })
  writeFileSync(join(ROOT, path), content)
}
cpSync('packages/console/src/icon.svg', join(ROOT, 'public/icon.svg'))
await build(ROOT)
