import { expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { playOnThread } from '../../src/cli/simulate/play-on-thread.ts'
import { startDashboard } from '../../src/dashboard/api/start-dashboard.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import type { KeyspaceRequester } from '../../src/server/api/console/cluster-routes.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'
import { FakeNodes } from './fake-nodes.ts'

/** Opens the pages of the saga `order` in a browser. */
async function openConsole(dure: Dure) {
  const fake = new FakeNodes()
  await fake.start()
  const dashboard = await startDashboard({
    playStory: playOnThread,
    port: 0,
    commands: { program: 'dure', where: '' },
    nodes: () => fake.nodes,
    act: fake.act,
    connect: async () => dure,
    keyspace: fake.keyspace as KeyspaceRequester,
  })
  const browser = await launchChromium()
  onTestFinished(async () => {
    await browser.close()
    await dashboard.close()
    fake.close()
  })
  const page = await browser.newPage()
  const dialog = page.getByRole('dialog')
  const see = async (path: string, text: string): Promise<void> => {
    await page.goto(`http://127.0.0.1:${dashboard.port}/#/sagas/order${path}`)
    await page.getByText(text).first().waitFor()
  }
  const confirm = async (name: string, fill: () => Promise<unknown>): Promise<void> => {
    await page.getByRole('button', { name, exact: true }).click()
    await fill()
    await dialog.getByRole('button', { name }).click()
  }

  return { page, dialog, see, confirm }
}

test.runIf(requireChromium())(
  'an operator resolves each kind of stuck run',
  { timeout: 90_000 },
  async () => {
    const logger = { warn() {}, error() {} }
    const dure = new Dure(new ReferenceStore(new ReferenceModel()), undefined, { logger })
    let release = 1
    const mail = () => (release < 3 ? Promise.reject(new Error('the mail server is down')) : 'sent')
    const order = dure.saga('order', async (steps) => {
      await steps.step('charge', () => 'ch_1', { undo() {} })
      await steps.patched('gift wrap')
      if (steps.id === 'changed') return release > 1 ? 'early' : steps.receive('go')
      return steps.step('mail', mail, { attempts: 2, backoffMs: 0 }).catch(async (error) => {
        if (steps.id === 'held')
          await steps.step('fallback', () => {}).then(() => Promise.reject(new TypeError('a bug')))
        if (steps.id === 'caught') await steps.step('release', () => {})
        throw error
      })
    })
    await using _worker = await order.work()
    const reach = (id: string, state: string) =>
      vi.waitUntil(async () => (await order.get(id).state())?.state === state, 10_000)
    for (const id of ['caught', 'changed', 'held']) await order.start(undefined, { id })
    await reach('changed', 'waiting')
    release = 2
    await order.get('changed').send('go')
    for (const id of ['caught', 'changed', 'held']) await reach(id, 'stuck')

    const { page, dialog, see, confirm } = await openConsole(dure)

    await see('?state=stuck', 'Retries by itself')
    expect(await page.getByText('Retries by itself').count()).toBe(1)
    await see('/runs/held', 'The run uses the new code from here on.')
    await confirm('Stop run', () => dialog.getByLabel('Reason').fill('account deleted'))
    await reach('held', 'stopped')
    await see('?state=stopped', 'account deleted')

    await see('/runs/changed', 'Needs other code')
    await confirm('Retry', () => dialog.getByRole('checkbox').check())
    expect(await order.get('changed').result()).toBe('early')

    release = 3
    await see('/runs/caught', 'Needs an operator')
    await confirm('Retry', async () => {
      expect(await dialog.textContent()).toContain('went on to “release”')
      await dialog.getByRole('combobox').selectOption('mail')
      await dialog.getByLabel('Messages that the repeated steps').selectOption('keep')
    })
    expect(await order.get('caught').result()).toBe('sent')
  },
)

test.runIf(requireChromium())(
  'an operator asks a run whose step is being retried, retries the step, and skips it',
  { timeout: 90_000 },
  async () => {
    const logger = { warn() {}, error() {} }
    const dure = new Dure(new ReferenceStore(new ReferenceModel()), undefined, { logger })
    let attempts = 0
    const charge = () => Promise.reject(new Error(`the bank is down (attempt ${++attempts})`))
    const order = dure.saga('order', async (steps) => {
      await steps.step('reserve', () => 'r-1', { undo() {} })
      const items: unknown[] = []
      const listen = async () => {
        for await (const message of steps.messages('changes', ['add', 'later'])) {
          if (message.name === 'later') await steps.receive('go')
          items.push(message.value)
          await steps.report({ items })
          await message.reply(`${items.length} in the cart`)
        }
      }
      const backoffMs = (attempt: number) => (attempt < 5 ? 0 : 600_000)
      const pay = () => steps.step('charge', charge, { backoffMs })
      return (await steps.race('end', { listen, pay })).value
    })
    await using _worker = await order.work()
    const run = await order.start(undefined, { id: 'a' })
    const { page, dialog, see, confirm } = await openConsole(dure)
    const ask = (name: string, json: string) =>
      confirm('Ask', async () => {
        await dialog.getByLabel('Name').fill(name)
        await dialog.getByLabel('Data').fill(json)
      })

    await see('/runs/a', 'The run continues when a retry succeeds')
    expect(await page.getByRole('button', { name: 'Skip reserve' }).count()).toBe(0)
    await ask('add', '"<b>tea</b>"')
    await page.getByText('"1 in the cart"').waitFor()
    await page.locator('section', { hasText: 'Progress' }).getByText('<b>tea</b>').last().waitFor()
    await ask('later', '"a cup"')
    await page.getByText('There is no reply yet').waitFor()
    await run.send('go')
    await page.getByRole('button', { name: 'Check again' }).click()
    await page.getByText('"2 in the cart"').waitFor()

    expect(attempts).toBe(5)
    await confirm('Retry now', async () => {})
    await vi.waitUntil(() => attempts === 6, 10_000)
    await page.getByText('(attempt 6)').first().waitFor()
    await page.getByRole('button', { name: 'Skip charge' }).click()
    await dialog.getByLabel('Result').fill('"paid by phone"')
    await dialog.getByRole('button', { name: 'Skip' }).click()
    expect(await run.result()).toBe('paid by phone')
    expect((await run.state())?.progress).toEqual({ items: ['<b>tea</b>', 'a cup'] })
  },
)
