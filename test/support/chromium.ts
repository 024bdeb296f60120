import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium } from 'playwright-core'
import { hasPrerequisite } from './prerequisite.ts'

/** The executable in `CHROMIUM`, or else the installed one. */
export const chromiumProgram: string | undefined = findProgram()

export const requireChromium = (): boolean =>
  hasPrerequisite({
    name: 'Chromium',
    isPresent: chromiumProgram !== undefined,
    remedy: 'apt-get install chromium, or name the program in CHROMIUM',
    requiredBy: 'DURE_REQUIRE_BROWSER',
  })

export function launchChromium(): Promise<Browser> {
  return chromium.launch({
    executablePath: chromiumProgram!,
    // Chromium's sandbox needs privileges that a container lacks, and the pages are trusted.
    args: ['--no-sandbox', '--disable-gpu', '--disable-dev-shm-usage'],
  })
}

function findProgram(): string | undefined {
  const named = process.env.CHROMIUM
  if (named !== undefined) return named
  const directories = [...(process.env.PATH ?? '').split(delimiter), '/usr/bin']
  return directories
    .flatMap((directory) => ['chromium', 'chromium-browser'].map((name) => join(directory, name)))
    .find(existsSync)
}
