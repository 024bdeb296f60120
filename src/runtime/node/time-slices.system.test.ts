import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

test('deferred work resumes although timers were faked during the import', async () => {
  const program = `
    import { mock } from 'node:test'
    mock.timers.enable({ apis: ['setImmediate'] })
    const { deferIfBusy } = await import(${JSON.stringify(new URL('./time-slices.ts', import.meta.url).href)})
    mock.timers.reset()
    while (!deferIfBusy(() => console.log('resumed')));`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program])
  expect(stdout).toBe('resumed\n')
})
