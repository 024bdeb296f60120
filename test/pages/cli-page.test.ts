import { expect, test } from 'vitest'
import { renderCliPage } from './cli-page.ts'

test('docs/reference/cli.md is current; regenerate it with: npm test -- test/pages/cli-page -u', async () => {
  await expect(await renderCliPage()).toMatchFileSnapshot('../../docs/reference/cli.md')
})
