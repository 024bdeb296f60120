import { join } from 'node:path'
import { expect, test } from 'vitest'
import { faultsOf } from '../../../../protocols/story/story.ts'
import { playStory } from './catalogue.ts'
import { drawStory } from './draw-story.ts'

const folders = [
  ['paxos', 'paxos'],
  ['zab', 'zab'],
  ['pbft', 'pbft'],
  ['two-phase', 'commit'],
  ['three-phase', 'commit'],
] as const

test.for(folders)(
  '%s does under each fault what its transcript says; -u rewrites it',
  async ([protocol, folder]) => {
    const told = faultsOf(protocol).map((fault) => {
      const story = playStory({ protocol, fault })
      return `${fault}\n----\n${drawStory(story).trimEnd()}\n${story.end.en}\n`
    })
    const path = join(import.meta.dirname, '../../../../protocols', folder, 'testdata', `${protocol}.txt`)
    await expect(told.join('\n')).toMatchFileSnapshot(path)
  },
)
