import type { SourceFile } from '../../../support/project/source-file.ts'

/** The folders that users copy into their own projects. */
const COPIED = /^(examples\/[^/]+|docs\/learn\/labs)\//
/** An import of a file appears as its path from the project's root, and an import of a package as its name. */
const PROJECT_FILE = /^(\.\.|bench|bin|deploy|dist|docs|examples|node_modules|src|test)\/|^package\.json$/

/** An example imports only packages and its own files, so that it runs in any project that has installed them. */
export function checkExampleImports(files: readonly SourceFile[]): string[] {
  return files.flatMap(({ path, imports }) => {
    const folder = COPIED.exec(path)?.[0]
    if (folder === undefined) return []
    return imports
      .filter(({ from }) => PROJECT_FILE.test(from) && !`${from}/`.startsWith(folder))
      .map(
        ({ from, line }) =>
          `${path}:${line} imports ${from}, which a copy of ${folder} does not have. Import from 'dure', or put the code into that folder.`,
      )
  })
}
