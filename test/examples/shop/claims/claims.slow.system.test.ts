// Presses each fault button of the shop, and compares what the pages and `dure status` claim with real calls.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { DURE_COMMAND } from '../../../../examples/shop/demo/run-dure.ts'
import type { NodeOverview } from '../../../../src/cli/cluster/overview.ts'
import { freeBasePort } from '../../../../src/proof/clusters/free-ports.ts'
import { launchChromium, requireChromium } from '../../../support/chromium.ts'
import { npmStart, SHOP_IS_OPEN } from '../../../support/npm-start.ts'
import { isLong } from '../../../support/size.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { waitingWith } from '../../../support/waiting.ts'
import { callNode, callShop } from '../real-calls.ts'

/** Longer than the circuit breaker can stay open. */
const WITHIN_MS = 120_000
const ORDINARY = 'shop-emails'
const KEYSPACES = [ORDINARY, 'shop-customers', 'shop-products', 'shop-carts', 'shop-reviews']
const ALL_WORKS = ['all', 'all', 'all']
const shareNamed: Readonly<Record<string, string>> = {
  yes: 'all',
  'some keys': 'some',
  no: 'none',
  Up: 'all',
  'Partly up': 'some',
  Down: 'none',
}

const { untilPasses } = waitingWith({ timeoutMs: WITHIN_MS, intervalMs: 500 })

interface Step {
  readonly buttons: readonly string[]
  /** The features that must work. The others may, if the page says so. */
  readonly works: readonly string[]
  readonly fails?: readonly string[]
  readonly sides?: number
  readonly headline?: RegExp
}

/** A keyspace, a list of nodes, and whether writes, reads and eventual reads work through them. */
type Row = readonly string[]

/** A table appears only while something does not work. */
function claimOf(rows: readonly Row[], keyspace: string, node: number): unknown {
  if (rows.length === 0) return ALL_WORKS
  const isAbout = ([name, nodes]: Row) =>
    (keyspace === ORDINARY ? /ordinary/i.test(name!) : name === keyspace) &&
    nodes!.split(', ').includes(`${node}`)
  return rows
    .find(isAbout)
    ?.slice(2)
    .map((word) => shareNamed[word])
}

describe.runIf(requireChromium())(
  'the claims of the shop page, the dashboard and dure status during a fault',
  { timeout: 300_000 },
  () => {
    const cleanup = new AsyncDisposableStack()
    let directory: string
    let url: string
    let shop: Page
    let dashboard: Page

    beforeAll(async () => {
      directory = temporaryDirectory('shop-claims')
      const flags = [
        `--directory=${join(directory, 'data')}`,
        `--base-port=${await freeBasePort()}`,
        '--otlp-port=0',
      ]
      const addresses = SHOP_IS_OPEN.exec(cleanup.use(await npmStart(flags, SHOP_IS_OPEN)).output())!
      url = addresses[1]!
      const context = await cleanup.use(await launchChromium()).newContext({ locale: 'en' })
      context.setDefaultTimeout(WITHIN_MS)
      ;[shop, dashboard] = [await context.newPage(), await context.newPage()]
      await shop.goto(url)
      await dashboard.goto(`${addresses[2]}/#/cluster`)
      const body = JSON.stringify({ name: 'Tester', email: 'tester@example.com' })
      const headers = { 'content-type': 'application/json' }
      const signUp = () => fetch(`${url}/customers/tester`, { method: 'PUT', body, headers })
      await untilPasses(async () => expect((await signUp()).status).toBe(200))
    }, 300_000)
    afterAll(() => cleanup.disposeAsync())

    /** The exit code is not 0 while a keyspace is unavailable, so only the output counts. */
    const status = (...flags: string[]) =>
      new Promise<{ stdout: string; stderr: string }>((resolve) => {
        const args = [DURE_COMMAND, 'status', `--directory=${join(directory, 'data')}`, ...flags]
        execFile(process.execPath, args, (_error, stdout, stderr) => resolve({ stdout, stderr }))
      })

    async function rowsOfStatus(): Promise<Row[]> {
      const table = (await status()).stderr.split('\n\n').find((part) => part.includes('THROUGH NODES'))
      return (table?.trim().split('\n').slice(1) ?? []).map((line) => line.split(/ {2,}/))
    }

    async function rowsOfDashboard(): Promise<Row[]> {
      const rows = await dashboard
        .getByRole('region', { name: 'What works now' })
        .locator('tbody tr')
        .allInnerTexts()
      let keyspace = ''
      return rows.map((row) => {
        const cells = row.split('\t').map((cell) => cell.trim())
        if (cells.length === 5) keyspace = cells.shift()!
        return [keyspace, ...cells]
      })
    }

    async function claimsOfShop() {
      const items = shop.getByRole('region', { name: 'What works now' }).getByRole('listitem')
      const claims = (await items.all()).map(async (item) => {
        const [name, state] = await item.locator('span, strong').allTextContents()
        return [name, shareNamed[state!] ?? state]
      })
      return Object.fromEntries(await Promise.all(claims))
    }

    /** Compares the tables with calls to one node of each side. Returns the number of sides. */
    async function compareKeyspaces(): Promise<number> {
      const { nodes } = JSON.parse((await status('--json')).stdout) as { nodes: NodeOverview[] }
      const sides = Map.groupBy(
        nodes.flatMap(({ status }) => status ?? []),
        ({ unreachable }) => unreachable.toSorted().join(),
      )
      const tables = { status: await rowsOfStatus(), dashboard: await rowsOfDashboard() }
      const comparisons = [...sides.values()].flatMap(([side]) =>
        KEYSPACES.map(async (keyspace) => {
          const { node_id: node, members } = side!
          const real = await callNode(members.find(({ node_id }) => node_id === node)!.http_address, keyspace)
          for (const [screen, rows] of Object.entries(tables))
            expect(claimOf(rows, keyspace, node), `${screen}: ${keyspace} through node ${node}`).toEqual(real)
        }),
      )
      await Promise.all(comparisons)
      return sides.size
    }

    const everything = ['Search', 'Carts', 'Reviews', 'Sign-ups', 'New orders', 'Payments']
    const singleFaults: Step[] = [
      {
        buttons: ['Kill the user service'],
        works: ['Search', 'Payments'],
        fails: ['Carts', 'Reviews', 'Sign-ups'],
      },
      {
        buttons: ['Start the user service', 'Kill the catalogue service'],
        works: ['Carts', 'Reviews', 'Sign-ups', 'New orders', 'Payments'],
        fails: ['Search'],
      },
      {
        buttons: ['Start the catalogue service', 'Kill the order service'],
        works: ['Search', 'Carts', 'Reviews', 'Sign-ups', 'Payments'],
        fails: ['New orders'],
      },
      {
        buttons: ['Kill the payment service', 'Start the order service'],
        works: ['Search', 'Carts', 'Reviews', 'Sign-ups', 'New orders'],
        fails: ['Payments'],
      },
      {
        buttons: ['Start the payment service', 'Kill the leader'],
        works: everything,
        sides: 1,
        headline: /^Node \d is stopped.*The other 4 serve reads and writes/s,
      },
      {
        buttons: ['Start dead nodes', 'Split off a minority'],
        works: ['Search', 'Carts', 'Reviews', 'Payments'],
        sides: 2,
        headline: /are cut off/,
      },
    ]
    test.for<Step>([
      { buttons: [], works: everything },
      ...(isLong ? singleFaults : []),
      {
        buttons: ['Split with no majority'],
        works: ['Search', 'Carts', 'Reviews'],
        fails: ['Sign-ups', 'New orders', 'Payments'],
        sides: 3,
        headline: /^The cluster has no majority.*shop-carts and shop-reviews are still accepting writes/s,
      },
      { buttons: ['Heal the network'], works: everything, sides: 1, headline: /^All 5 nodes are healthy/ },
    ])('step %$: $buttons', async ({ buttons, works, fails = [], sides, headline }) => {
      for (const name of buttons) await shop.getByRole('button', { name, exact: true }).click()
      if (headline !== undefined) {
        await untilPasses(async () =>
          expect(await dashboard.locator('.verdict').textContent()).toMatch(headline),
        )
        await untilPasses(async () => expect(await compareKeyspaces()).toBe(sides))
      }
      await untilPasses(async () => {
        const claimed = await claimsOfShop()
        expect(works.filter((feature) => claimed[feature] !== 'all')).toEqual([])
        expect(fails.filter((feature) => claimed[feature] !== 'none')).toEqual([])
        expect(claimed).toEqual(await callShop(url))
      })
    })
  },
)
