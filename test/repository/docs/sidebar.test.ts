/**
 * Checks that a reader of the site can find every page.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSidebar } from '../../../tools/site/sidebar.ts'
import { read } from '../../architecture/source.ts'

test('every page is in a section of the sidebar', () => {
  const sidebar = JSON.stringify(createSidebar())

  const missing = read('docs/**/*.md')
    .map(({ path }) => path.replace(/^docs|(README|index)?\.md$/g, ''))
    .filter((link) => link !== '/' && !sidebar.includes(`"link":"${link}"`))

  assert.deepEqual(missing, [], 'Add these pages to docs/index.md or docs/services/README.md.')
})
