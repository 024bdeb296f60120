import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'

const MAIN = join(import.meta.dirname, '../../examples/hotel/main.ts')
const DELAY_MS = 100
const run = (...args: string[]) =>
  spawnSync(process.execPath, [MAIN, ...args], { encoding: 'utf8', timeout: 240_000 })

/** Load only makes calls slower, so this checks lower bounds. `hotel.test.ts` forces each anomaly. */
test('the table shows the delay in each choice that waits for other replicas', { timeout: 250_000 }, () => {
  const { status, stdout, stderr } = run('--language', 'en')
  expect(status, stderr).toBe(0)
  const rows = stdout
    .split('\n')
    .map((line) => line.trim().split(/ {2,}/))
    .filter((cells) => cells[2]?.endsWith(' ms'))
    .map(([write, read, booking, lookup, stale, soldTwice, refusedLater, checker]) => ({
      name: `${write}/${read}`,
      bookingMs: Number.parseInt(booking!, 10),
      lookupMs: Number.parseInt(lookup!, 10),
      stale,
      soldTwice,
      refusedLater,
      checker,
    }))
  const row = (name: string) => rows.find((each) => each.name === name)!
  expect(rows).toHaveLength(11)

  // Timers may fire a little early. In parallel, the writes would take two delays instead of three.
  expect(row('in turn/one').bookingMs).toBeGreaterThan(2.5 * DELAY_MS)
  expect(row('background/majority').lookupMs).toBeGreaterThan(0.5 * DELAY_MS)
  expect(row('background/all').lookupMs).toBeGreaterThan(1.5 * DELAY_MS)
  for (const name of ['in turn/one', 'background/all']) expect(row(name).stale).toBe('0/24')
  for (const read of ['one', 'majority', 'all'])
    expect(row(`log, at once/${read}`)).toMatchObject({ soldTwice: '0/12', refusedLater: '12/24' })
  for (const name of ['primary/leader', 'log, wait/leader'])
    expect(row(name)).toMatchObject({ stale: '0/24', soldTwice: '0/12', checker: 'valid' })
  expect(stdout.replaceAll(/\s+/g, ' ')).toContain('An accepted request is not a booking.')
})

test.for([['--language', 'fr'], ['--rooms']])('the argument %s is refused before anything starts', (args) => {
  const { status, stdout, stderr } = run(...args)
  expect({ status, stdout }).toEqual({ status: 64, stdout: '' })
  expect(stderr).toMatch(/^Unknown .*\. Use --language en or --language ko\.\n$/)
})
