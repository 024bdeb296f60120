import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'

const main = join(import.meta.dirname, '../../examples/shop/main.ts')

test('the shop takes orders while its payment service is gone, and each is paid once', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [main, '--signal', 'SIGTERM'])
  expect(stdout).toMatch(/orders +2 +payment +0 +1 /)
  expect(stdout).toMatch(/The pot was paid after .+, exactly once: Alice has 58 coins/)
  expect(stdout).toMatch(/found it .+ later/)
  expect(stdout).toMatch(/cup +2× .+ bob has no wallet/)
  expect(stdout).toMatch(/The cup was paid .+ Bob has 92 coins/)
  expect(stdout).toContain('Process 2 answers: pot, tea.')
})

/** `DURE_SHOP_CHAOS=60` sets the duration of the chaos run, in seconds. */
const seconds = process.env.DURE_SHOP_CHAOS
test.skipIf(seconds === undefined)('under chaos no order is lost or paid twice', async () => {
  const program = join(import.meta.dirname, '../../examples/shop/chaos.ts')
  const args = [program, '--seconds', seconds!, '--ports', (await freePorts(3)).join()]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  expect(stdout).toContain('valid  0 orders are not paid, 0 wallets are wrong')
  expect(stdout).not.toContain('invalid')
})

test.runIf(process.env.DURE_SHOP_KAFKA)(
  'the shop does the same over Kafka',
  { timeout: 240_000 },
  async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [main, '--kafka', '--signal', 'SIGTERM'])
    expect(stdout).toMatch(/in Kafka at .+ Alice has 58 coins.+ Bob has 92 coins.+ answers: pot, tea/s)
  },
)
