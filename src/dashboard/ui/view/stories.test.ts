import { expect, test } from 'vitest'
import { nodeId } from '../../../foundation/ids.ts'
import { playStory } from '../../../proof/simulation/agreement/stories/catalogue.ts'
import { protocolNames } from '../../../protocols/story/protocol-names.ts'
import { faultsOf } from '../../../protocols/story/story.ts'
import { arrowBetween, disputedLogPositions } from './story-layout.ts'
import { storyMessages } from './story-messages.ts'

test('each protocol has its stories, in words of both languages', () => {
  const disagreed: string[] = []
  for (const protocol of protocolNames) {
    for (const fault of faultsOf(protocol)) {
      const { steps, isAgreed } = playStory({ protocol, fault })
      if (!isAgreed) disagreed.push(`${protocol}, ${fault}`)
      expect(disputedLogPositions(steps.at(-1)!).size > 0).toBe(!isAgreed)
      for (const { said, nodes } of steps) {
        expect(said.en).not.toMatch(/WHO|WHAT|undefined/)
        expect(said.ko).toMatch(/[가-힣]/)
        expect(said.ko).not.toMatch(/WHO|WHAT|undefined/)
        for (const value of nodes.flatMap(({ has }) => has)) {
          if (value.length > 1) expect(storyMessages.ko.stages[value]).toBeDefined()
        }
      }
    }
  }
  expect(disagreed).toEqual(['three-phase, network-splits', 'paxos, one-lies', 'pbft, two-lie'])
})

test('nodes that still wait for a decision do not contradict those that have it', () => {
  const step = (...stages: string[]) => {
    const nodes = stages.map((stage, i) => ({ node: nodeId(i + 1), isRunning: true, has: [stage] }))
    return {
      atMs: 0,
      said: { en: '', ko: '' },
      messages: [],
      lost: [],
      at: [],
      leader: null,
      nodes,
      apart: [],
    }
  }
  expect([...disputedLogPositions(step('committed', 'ready'))]).toEqual([])
  expect([...disputedLogPositions(step('ready', 'committed', 'aborted'))]).toEqual([0])
})

test('arrows that go opposite ways lie side by side', () => {
  const [left, right] = [
    { x: 0, y: 0 },
    { x: 100, y: 0 },
  ]
  expect(arrowBetween(left, right, 10, 4)).toEqual([
    { x: 10, y: 4 },
    { x: 90, y: 4 },
  ])
  expect(arrowBetween(right, left, 10, 4).map(({ y }) => y)).toEqual([-4, -4])
})
