import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { freePorts } from '../../../../src/proof/clusters/free-ports.ts'
import { displayWidth } from '../../../../src/terminal/style.ts'
import { isLong } from '../../../support/size.ts'

const run = (program: string, ...args: readonly string[]) =>
  promisify(execFile)(process.execPath, [
    join(import.meta.dirname, '../../../../examples/shop', program),
    ...args,
  ])

function expectTour({ stdout }: { readonly stdout: string }): void {
  expect(stdout.match(/(?<=^ {3}Seen: ).+/gm)).toEqual([
    'The order is shipped for 12 coins. Alice has 388 coins.',
    'The order is accepted, and stays open.',
    'A search for "녹차 설탕" finds "녹차는 설탕이 필요 없어요".',
    'The teapot is shipped, and charged once: 30 coins. Alice has 358 coins.',
    'The whole order is cancelled as sold out. Alice still has 358 coins.',
    'The order is cancelled as undeliverable. Alice again has 358 coins.',
    'The books balance. 2 orders are shipped, and 2 are cancelled.',
  ])
  expect(stdout).toContain('The orders cost 42 coins, and the wallets have paid 42.')
  expect(stdout).toContain('The orders contain 2 sold items, and 2 have left the stock.')
  expectToFit(stdout)
}

function expectToFit(output: string): void {
  expect(output.split('\n').filter((line) => displayWidth(line) > 100)).toEqual([])
}

test('the shop accepts an order while its payment service is down, charges it once, and compensates refused orders', async () => {
  expectTour(await run('main.ts', '--language=en'))
})

test('the shop does the same on PostgreSQL, and says so in Korean', async () => {
  const { stdout } = await run('main.ts', '--language=ko', '--postgres', '--signal', 'SIGTERM')
  expect(stdout.match(/(?<=^ {3}관찰: ).+/gm)).toEqual([
    '12코인짜리 주문이 발송되었습니다. 앨리스의 잔액은 388코인입니다.',
    '주문이 접수되어 처리 중 상태로 남아 있습니다.',
    '"녹차 설탕" 검색 결과에 "녹차는 설탕이 필요 없어요" 리뷰가 나옵니다.',
    '찻주전자가 발송되고 30코인이 한 번만 결제되었습니다. 잔액은 358코인입니다.',
    '품절로 주문 전체가 취소되었습니다. 잔액은 그대로 358코인입니다.',
    '배송 불가로 주문이 취소되었습니다. 잔액은 다시 358코인입니다.',
    '장부가 맞습니다. 주문 2건이 발송되고 2건이 취소되었습니다.',
  ])
  expect(stdout).toContain('청구한 금액은 42코인이고, 지갑에서 결제된 금액은 42코인입니다.')
  expect(stdout).toContain('판매한 상품은 2개이고, 재고에서 차감된 상품은 2개입니다.')
  expectToFit(stdout)
})

test.for(['--language=fr', '--langauge'])('the tour refuses %s in one line', async (flag) => {
  await expect(run('main.ts', flag)).rejects.toMatchObject({
    code: 64,
    stdout: '',
    stderr: expect.stringMatching(/^shop: .*--lang.*\n$/),
  })
})

// In CI, `shop/own-databases` runs the shop on Kafka.
test.runIf(isLong && process.env.KAFKA_HOME)('the shop does the same with its topics in Kafka', async () => {
  const output = await run('main.ts', '--language=en', '--kafka', '--signal', 'SIGTERM')
  expect(output.stderr).toContain('in Kafka at')
  expectTour(output)
})

/** `DURE_SHOP_CHAOS=60` sets the duration of the chaos run, in seconds. */
const seconds = process.env.DURE_SHOP_CHAOS ?? '20'
test('under chaos no order is lost or paid twice', async () => {
  const { stdout, stderr } = await run(
    'chaos.ts',
    '--seconds',
    seconds,
    '--ports',
    (await freePorts(3)).join(),
  )
  expect(stderr).toMatch(/^valid {2}[1-9]\d* faults?: recovered/m)
  expect(stdout).toMatch(/^valid {2}the books balance: [1-9]\d* orders shipped/m)
  expect(stdout).not.toContain('invalid')
})

test.for([
  ['--ports', '9001,9002'],
  ['--rate', '0'],
  ['--seconds', 'ten'],
])('the chaos run refuses %s %s', async (args) => {
  await expect(run('chaos.ts', ...args)).rejects.toMatchObject({
    code: 64,
    stderr: expect.stringContaining(args[0]!),
  })
})
