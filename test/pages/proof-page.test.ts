import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { faultKinds } from '../../src/proof/chaos/nemesis/cluster-under-test.ts'
import { workloads } from '../../src/proof/workloads/catalogue.ts'
import { listings } from './listings.ts'

const page = readFileSync(new URL('../../docs/internals/proof.md', import.meta.url), 'utf8')

test('the page on testing describes every workload and every kind of fault', async () => {
  expect(page).toContain('\n<!-- listing: workloads -->\n')
  const listing = await listings.workloads!()
  for (const { name } of workloads) expect(listing, name).toContain(`| \`${name}\` |`)
  for (const kind of faultKinds) expect(page, kind).toContain(`| \`${kind}\` |`)
})
