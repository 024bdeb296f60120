import type { Locator } from 'playwright-core'
import { expect, test } from 'vitest'
import { labelsIn, protocolLabels } from '../../docs/.vitepress/figures/playground/text.ts'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import type { Story } from '../../src/protocols/story/story.ts'
import type { OpenFigure } from './open-figure.ts'

const pages = { en: 'learn/consensus.html', ko: 'learn/consensus.ko.html' }
const presets = [
  ['raft', 'leader-dies'],
  ['paxos', 'one-lies'],
  ['zab', 'network-splits'],
  ['pbft', 'one-lies'],
  ['two-phase', 'leader-dies'],
  ['three-phase', 'network-splits'],
] as const

const press = (scope: Locator, name: string) =>
  scope.getByRole('button', { name, exact: true }).press('Enter')
/** Selects a node, and presses one of its buttons. */
async function actOn(figure: Locator, node: number, name: string): Promise<void> {
  await figure
    .getByRole('table')
    .getByRole('button', { name: `Node ${node}` })
    .press('Enter')
  await press(figure.getByRole('group', { name: `Node ${node}` }), name)
}
const eventsOf = async (figure: Locator) => (await figure.locator('.pg-events').textContent())!
const verdictOf = (figure: Locator) => figure.locator('.pg-verdict span').textContent()
const sentenceOf = (figure: Locator) => figure.locator('.pg-sentence').textContent()
const skipToEnd = (figure: Locator) => figure.getByRole('slider').press('End')

export function playgroundCases(open: OpenFigure): void {
  test.for(['en', 'ko'] as const)(
    'a preset of each protocol plays to the verdict of the CLI (%s)',
    async (language) => {
      const figure = await open(pages[language], 'playground')
      const { clock } = figure.page()
      await clock.install()
      for (const [protocol, preset] of presets) {
        await press(figure, protocolLabels[protocol])
        await figure.getByRole('combobox', { name: labelsIn[language].preset }).selectOption(preset)
        await clock.runFor(300_000)
        await figure.getByRole('button', { name: labelsIn[language].replay }).waitFor()

        const command = `simulate --protocol ${protocol} --show ${preset}`
        const story: Story = JSON.parse((await runInProcess([...command.split(' '), '--json'])).stdout)
        expect(await figure.locator('.pg-command').textContent()).toBe(`npx dure ${command}`)
        expect(await verdictOf(figure)).toBe(story.end[language])
        const expected = story.steps.map(({ said }) => said[language])
        const events = await figure.locator('.pg-events span:last-child').allInnerTexts()
        expect(events.filter((event) => expected.includes(event))).toEqual(expected)
      }
      const anchor = decodeURIComponent(new URL(figure.page().url()).hash)
      expect(await figure.page().locator(anchor).count()).toBe(1)
    },
  )

  test('a reader takes away the majority by keyboard, and a link reproduces the run', async () => {
    const figure = await open(pages.en, 'playground', { permissions: ['clipboard-read', 'clipboard-write'] })
    await skipToEnd(figure)
    await actOn(figure, 1, 'Crash')
    expect(await figure.locator(':focus').textContent()).toBe('Restart')
    await actOn(figure, 2, 'Cut off')
    await actOn(figure, 3, 'Cut off')
    await figure.getByRole('textbox').fill('A')
    await press(figure, 'Propose')
    expect(await figure.getByRole('alert').textContent()).toContain('Enter a new value')
    await figure.getByRole('textbox').fill('두레 ')
    await press(figure, 'Propose')
    await figure.page().reload()
    expect(await sentenceOf(figure)).toBe('A client proposed “두레”.')
    await skipToEnd(figure)
    expect(await verdictOf(figure)).toContain('still missing on all nodes')
    await press(figure, 'Rejoin all')
    await skipToEnd(figure)
    expect(await figure.getByRole('img', { name: '두레, committed' }).count()).toBe(4)

    await press(figure, 'Previous step')
    const before = await figure.textContent()
    await press(figure, 'Copy link')
    await figure.getByText('Copied').waitFor()
    const link = await figure.page().evaluate<string>('navigator.clipboard.readText()')
    const copy = await open(link.slice(link.indexOf(pages.en)), 'playground')
    expect(await copy.textContent()).toBe(before)
  })

  test('a reader sends a value to a leader that is cut off, and sees it overwritten', async () => {
    const figure = await open(`${pages.en}?preset=no-fault&step=99`, 'playground')
    await actOn(figure, 1, 'Cut off')
    await press(figure, 'Send to 1')
    expect(await figure.getByRole('img', { name: 'B, stored, term 1' }).count()).toBe(1)
    await skipToEnd(figure)
    await press(figure, 'Rejoin all')
    await skipToEnd(figure)
    expect(await eventsOf(figure)).toMatch(/Node 1 stepped down.*Node 1 overwrote “B” \(index 3\)/)
    expect(await verdictOf(figure)).toContain('Never committed, and lost: “B”')

    await actOn(figure, 1, 'Time out')
    expect(await figure.getByRole('row', { name: 'Node 1' }).textContent()).toContain('Pre-candidate')
  })

  test('a reader inspects a message, and decides a split vote by dropping it', async () => {
    const figure = await open(`${pages.en}?preset=split-vote&step=14`, 'playground')
    await figure.getByRole('combobox', { name: 'Message' }).selectOption({ label: '3 → 4 vote request' })
    expect(await figure.locator('.pg-fields').textContent()).toContain('lastLogIndex 0')
    await press(figure, 'Drop')
    await figure.page().reload()
    expect(await sentenceOf(figure)).toBe('The vote request from node 3 to node 4 was dropped.')
    expect(await eventsOf(figure)).toContain('Node 1 became the leader of term 1')
  })

  test.for(['en', 'ko'] as const)('each protocol fits the screen of a phone (%s)', async (language) => {
    const viewport = { width: 360, height: 740 }
    const figure = await open(pages[language], 'playground', { viewport })
    for (const [protocol] of presets) {
      await figure.getByRole('combobox', { name: labelsIn[language].protocol }).selectOption(protocol)
      await skipToEnd(figure)
      expect((await figure.boundingBox())!.height, protocol).toBeLessThan(viewport.height)
    }
  })

  test('a reader pauses, steps, rewinds, and lets nodes lie, even after an invalid link', async () => {
    const figure = await open(`${pages.en}?protocol=gossip`, 'playground')
    expect(await figure.getByRole('alert').textContent()).toContain('invalid “protocol”')
    const { clock } = figure.page()
    await clock.install()
    await press(figure, 'Play')
    await press(figure, 'Pause')
    const paused = await sentenceOf(figure)
    await clock.runFor(10_000)
    expect(await sentenceOf(figure)).toBe(paused)
    await press(figure, 'Rewind to the start')
    await press(figure, 'Next step')
    await figure.locator('[aria-current=step]').press('ArrowDown')
    expect(await sentenceOf(figure)).toContain('asks for pre-votes')

    await press(figure, 'PBFT')
    await actOn(figure, 1, 'Lie')
    await actOn(figure, 4, 'Lie')
    await skipToEnd(figure)
    expect(await verdictOf(figure)).toBe('The honest nodes disagree: their logs differ.')
  })
}
