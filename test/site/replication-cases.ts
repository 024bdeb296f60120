import type { Locator } from 'playwright-core'
import { expect, test } from 'vitest'
import { hashRing } from '../../src/protocols/placement/hash-ring.ts'
import type { OpenFigure } from './open-figure.ts'

const ids = Array.from({ length: 10_000 }, (_, i) => `user-${i}`)
const phone = { width: 360, height: 740 }
const languages = [
  {
    page: 'html',
    add: 'Add a node',
    remove: 'Remove a node',
    nextKey: 'Next key',
    write: /^Write v/,
    read: 'Read',
    stale: 'Stale read: v1',
    repair: 'Read repair: v2',
    unknown: 'v3 is unknown',
    fails: 'read fails',
    changed: 'R is now 2',
    backwards: 'Back in time: v2 after v3',
  },
  {
    page: 'ko.html',
    add: '노드 추가',
    remove: '노드 제거',
    nextKey: '다음 키',
    write: /쓰기$/,
    read: '읽기',
    stale: '오래된 값 읽기: v1',
    repair: '읽기 복구: v2',
    unknown: '알 수 없습니다',
    fails: '읽기에 실패',
    changed: 'R = 2',
    backwards: 'v3 다음에 v2',
  },
]

const press = (figure: Locator, name: string | RegExp): Promise<void> =>
  figure.getByRole('button', { name }).press('Enter')
const versionsOf = async (figure: Locator): Promise<string> =>
  (await figure.locator('strong').allInnerTexts()).join(' ')

/** The hash ring and the quorum figure, operated by keyboard. */
export function replicationCases(open: OpenFigure): void {
  test.for(languages)(
    'the ring places keys in the browser as hashRing does in Node ($page)',
    async (words) => {
      const figure = await open(`learn/placement.${words.page}`, 'hash-ring', { viewport: phone })
      async function expectRing(count: number, virtualNodes: number, copies: number): Promise<void> {
        const nodes = Array.from({ length: count }, (_, i) => `db-${i + 1}`)
        const ring = hashRing(nodes.slice(0, -1), { virtualNodes })
        ring.update(nodes)
        const percent = (count: number): string => `${Math.round((100 * count) / ids.length)}%`
        await expect
          .poll(() => figure.locator('.ring-shares b').allTextContents())
          .toEqual([...ring.distribution(ids).values()].map(percent))
        const [moved, movedByModulo] = await figure.locator('.ring-moved b').allTextContents()
        expect(moved).toBe(percent(ring.moves(ids).length))
        expect(Math.abs(Number.parseInt(movedByModulo!, 10) - 100 * (1 - 1 / count))).toBeLessThan(2)
        expect(await figure.locator('.ring-arc').count()).toBe(count * virtualNodes)
        for (const key of ['', '사용자 🙂', 'user-7']) {
          await figure.getByRole('textbox').fill(key)
          await expect
            .poll(async () => (await figure.getByRole('status').first().textContent())?.match(/db-\d/g))
            .toEqual(ring.nodesFor(key, copies))
        }
      }
      await expectRing(3, 1, 2)
      await figure.getByRole('slider').press('End')
      await figure.getByRole('combobox').press('3')
      // The last press is beyond the limit of six nodes.
      for (let i = 0; i < 4; i++) await press(figure, words.add)
      await expectRing(6, 150, 3)
      expect((await figure.boundingBox())!.height).toBeLessThan(phone.height)

      // The replicas shrink with the nodes, of which two remain.
      for (let i = 0; i < 5; i++) await press(figure, words.remove)
      await expect.poll(() => figure.locator('[data-replica=true]').count()).toBe(2)
      await press(figure, words.nextKey)
      await expect.poll(() => figure.getByRole('textbox').inputValue()).toBe('user-8')
    },
  )

  test.for(languages)(
    'a small quorum reads a stale value or goes back in time, and a larger one repairs it or fails ($page)',
    async (words) => {
      const figure = await open(`learn/quorums.${words.page}`, 'quorum')
      const toggle = (replica: number): Promise<void> =>
        figure
          .getByRole('checkbox')
          .nth(replica - 1)
          .press('Space')
      async function expectState(verdict: string, versions: string): Promise<void> {
        await expect.poll(() => figure.getByRole('status').textContent()).toContain(verdict)
        expect(await versionsOf(figure)).toBe(versions)
      }
      await toggle(1)
      await press(figure, words.write)
      await toggle(1)
      await press(figure, words.read)
      await expectState(words.stale, 'v1 v2 v2')

      await figure.getByLabel('(R)').press('2')
      await expectState(words.changed, 'v1 v2 v2')
      expect(await figure.locator('[data-exchange]').count()).toBe(0)
      await press(figure, words.read)
      await expectState(words.repair, 'v2 v2 v2')

      await toggle(1)
      await toggle(2)
      await press(figure, words.write)
      await expectState(words.unknown, 'v2 v2 v3')
      await press(figure, words.read)
      await expectState(words.fails, 'v2 v2 v3')

      await figure.getByLabel('(R)').press('1')
      await press(figure, words.read)
      await toggle(1)
      await press(figure, words.read)
      await expectState(words.backwards, 'v2 v2 v3')
      expect(await figure.getByRole('status').getAttribute('class')).toContain('bad')

      // W and R shrink with N.
      await figure.getByLabel('(N)').press('1')
      await press(figure, words.write)
      await press(figure, words.read)
      await expectState('v2', 'v2')
    },
  )
}
