import { isTest, type SourceFile } from '../../../support/project/source-file.ts'

/**
 * The package runs on Node 20, and the tests on a newer one that has more. `npm run check` finds the rest of what is newer by
 * the types, which takes longer.
 */
export function checkOldestNode(files: readonly SourceFile[]): string[] {
  return files
    .filter(({ path }) => path.startsWith('src/') && !isTest(path))
    .flatMap(({ path, globals }) =>
      globals.flatMap(({ name, member, line }) => {
        const call = `${name}.${member}`
        const instead = Object.hasOwn(replacements, call) ? replacements[call] : undefined
        return instead === undefined
          ? []
          : [`${path}:${line} uses ${call}, which Node 20 has not; ${instead}`]
      }),
    )
}

const replacements: Readonly<Record<string, string>> = {
  'Map.groupBy': 'use groupBy of foundation/collections/group-by.ts',
  'Object.groupBy': 'use groupBy of foundation/collections/group-by.ts',
  'Promise.withResolvers': 'use withResolvers of foundation/with-resolvers.ts',
}
