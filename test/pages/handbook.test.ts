import { describe, expect, test } from 'vitest'
import type { JobState, SagaState } from '../../src/entries/index.ts'
import { codeBlocks, isScript, listPages, readPage } from '../support/pages/page.ts'
import { chapters } from './handbook.ts'

/** The options that decide how long work is retried, and how long a handler or a shutdown may take. */
const LIMITS = /\b(retryForMs|attempts|crashes|backoffMs|timeoutMs|handlerTimeoutMs|graceMs)\b/g
const RESTATED_DEFAULTS = /retryForMs: 23 \*|close\(\{ timeoutMs: 25_000|undoOn: \[\]/g

const scriptsOf = (page: string): string[] =>
  codeBlocks(page)
    .filter(isScript)
    .map(({ code }) => code)

test.for(chapters)('the first example of $path relies on the default retries and timeouts', ({ text }) => {
  expect(scriptsOf(text)[0]?.match(LIMITS) ?? [], 'remove these options').toEqual([])
})

test('no example of the handbook or the guides passes a default as an option', async () => {
  const paths = new Set(['README.md', ...chapters.map(({ path }) => path), ...listPages('docs/guides')])
  const found: string[] = []
  for (const path of paths) {
    const options = scriptsOf(await readPage(path)).flatMap((code) => code.match(RESTATED_DEFAULTS) ?? [])
    found.push(...options.map((option) => `${path}: ${option}`))
  }
  expect(found, 'remove these options').toEqual([])
})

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
