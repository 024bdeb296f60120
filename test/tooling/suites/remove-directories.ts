// Removes the temporary directories of each test file. `afterAll` would be too early: the functions that `beforeAll`
// returns run after it.
import { aroundAll } from 'vitest'
import { removeTemporaryDirectories } from '../../support/temporary-directory.ts'

aroundAll(async (runFile) => {
  await runFile()
  removeTemporaryDirectories()
})
