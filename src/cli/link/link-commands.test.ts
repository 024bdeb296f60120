import { expect, test } from 'vitest'
import { exitCodes } from '../exit-code.ts'
import { runInProcess } from '../testing/run-in-process.ts'

test('link create says which cluster it cannot find', async () => {
  const { code, stderr } = await runInProcess(['link', 'create', 'nowhere', 'us=127.0.0.1:1'])
  expect(code).toBe(exitCodes.unavailable)
  expect(stderr).toContain('no cluster was started in ./data/nowhere')
})

test('link create wants two clusters, and names that it can show', async () => {
  const same = await runInProcess(['link', 'create', 'eu=127.0.0.1:1', 'eu=127.0.0.1:2'])
  expect(same.stderr).toContain('both clusters are called eu: give them different names')
  const odd = await runInProcess(['link', 'create', 'E U', 'us'])
  expect(odd.code).toBe(exitCodes.usage)
  expect(odd.stderr).toContain('as eu or eu=10.0.0.1:7001')
})

test('link create names the rules that there are', async () => {
  const { stderr } = await runInProcess(['link', 'create', 'eu', 'us', '--conflicts', 'prefer:asia'])
  expect(stderr).toContain('use newest, prefer:eu or prefer:us')
})
