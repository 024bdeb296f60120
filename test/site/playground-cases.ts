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
const nodeOf = (figure: Locator, node: number) => figure.getByRole('group', { name: `Node ${node}` })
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
        await figure.getByRole('combobox').selectOption(preset)
        await clock.runFor(120_000)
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
    await press(nodeOf(figure, 1), 'Crash')
    expect(await figure.locator(':focus').textContent()).toBe('Restart')
    await press(nodeOf(figure, 2), 'Cut off')
    await press(nodeOf(figure, 3), 'Cut off')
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
    expect(await figure.getByRole('img', { name: '두레, decided' }).count()).toBe(4)

    await press(figure, 'Previous step')
    const before = await figure.textContent()
    await press(figure, 'Copy link')
    await figure.getByText('Copied').waitFor()
    const link = await figure.page().evaluate<string>('navigator.clipboard.readText()')
    const copy = await open(link.slice(link.indexOf(pages.en)), 'playground')
    expect(await copy.textContent()).toBe(before)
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
    await press(nodeOf(figure, 1), 'Lie')
    await press(nodeOf(figure, 4), 'Lie')
    await skipToEnd(figure)
    expect(await verdictOf(figure)).toBe('The honest nodes disagree: their logs differ.')
  })
}
