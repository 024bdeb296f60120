import { describe, expect, test } from 'vitest'
import type { JobState, SagaState } from '../../src/entries/index.ts'
import { codeBlocks, isScript, readPage } from '../support/pages/page.ts'
import { chapters } from './handbook.ts'

/** Starts a worker or a subscription with a handler. The `work` of a saga takes none. */
const STARTS_HANDLER = /\.(work|workMany|subscribe)\((?![){])/
/** Both must be in one object, because `close` has a `timeoutMs` too. */
const HAS_LIMITS = /retryForMs: [^}]*timeoutMs: |timeoutMs: [^}]*retryForMs: /

const nextjs = { path: 'docs/guides/nextjs.md', text: await readPage('docs/guides/nextjs.md') }

test.for([...chapters, nextjs])(
  'each worker of $path has the time limits that the handbook advises',
  ({ text }) => {
    const unlimited = codeBlocks(text)
      .filter(isScript)
      .flatMap(({ code }) => code.split(/\n\n(?=\S)/))
      .filter((statements) => STARTS_HANDLER.test(statements))
      .filter((statements) => !HAS_LIMITS.test(statements))
    expect(unlimited, 'pass retryForMs and timeoutMs').toEqual([])
  },
)

// A new state does not compile until it is listed here.
const jobStates: Record<JobState<unknown>['state'], true> = {
  delayed: true,
  waiting: true,
  running: true,
  done: true,
  failed: true,
  cancelled: true,
  expired: true,
}
const runStates: Record<SagaState['state'], true> = {
  running: true,
  waiting: true,
  stuck: true,
  undoing: true,
  done: true,
  undone: true,
  stopped: true,
}

describe.for(['svg', 'ko.svg'])('the pictures that end in .%s', (extension) => {
  test.for([
    { name: 'job-states', states: jobStates },
    { name: 'saga-states', states: runStates },
  ])('$name shows the states of the code', async ({ name, states }) => {
    const picture = await readPage(`docs/images/handbook/${name}.${extension}`)
    const shown = picture.match(/(?<=class="state">)\w+/g)
    expect(shown?.toSorted()).toEqual(Object.keys(states).toSorted())
  })
})
