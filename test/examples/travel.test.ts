import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const main = join(import.meta.dirname, '../../examples/travel/main.ts')

test('trips are booked as a whole or not at all, whichever process dies', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [main, '--signal', 'SIGTERM'])
  expect(stdout).toMatch(/pay +[▸…] (running|waiting) .*failed \d×/)
  expect(stdout).toMatch(/room +↩ undone .*\n +seat +↩ undone .*\n +pay +↩ undone .* the card has no money/)
  expect(stdout).toMatch(/seat-booked .*erin.* … bank/)
  expect(stdout).toMatch(/not-paid .* ✓ airline\n.*seat-freed .* ✓ hotel\n.*room-freed/)
  const all = 'alice, bob, dave, erin'
  expect(stdout).toContain(`hotel: ${all} · airline: ${all} · bank: ${all}`)
})
