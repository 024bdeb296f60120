// A setup file, which removes the temporary directories of each test file.
import { aroundAll } from 'vitest'
import { removeTemporaryDirectories } from '../../support/temporary-directory.ts'

aroundAll(runAndRemoveDirectories)

/** `afterAll` would be too early, because the functions that `beforeAll` returns run after it. */
export async function runAndRemoveDirectories(runTests: () => Promise<void>): Promise<void> {
  await runTests()
  removeTemporaryDirectories()
}
