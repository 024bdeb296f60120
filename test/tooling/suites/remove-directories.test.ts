import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, aroundAll, beforeAll, describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { runAndRemoveDirectories } from './remove-directories.ts'

describe('a temporary directory', () => {
  let directory: string
  /** Like a store, this writes when it closes. It throws if the directory is gone. */
  const close = (): void => writeFileSync(join(directory, 'closed'), '')

  aroundAll(async (runTests) => {
    await runAndRemoveDirectories(runTests)
    expect(existsSync(directory)).toBe(false)
  })
  beforeAll(() => close)
  afterAll(close)

  test('is removed after every kind of hook has run', ({ onTestFinished }) => {
    onTestFinished(close)
    directory = temporaryDirectory('hooks')
    expect(existsSync(directory)).toBe(true)
  })
})
