import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestProject } from 'vitest/node'

declare module 'vitest' {
  interface ProvidedContext {
    /** A temporary directory that the test files of one run share. */
    runDirectory: string
  }
}

export function setup(project: TestProject): () => void {
  const directory = mkdtempSync(join(tmpdir(), 'dure-run-'))
  project.provide('runDirectory', directory)
  return () => rmSync(directory, { recursive: true, force: true })
}
