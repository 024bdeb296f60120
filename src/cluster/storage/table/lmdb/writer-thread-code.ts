/**
 * The writer thread's code as a string, set only in the package, by `scripts/build`. A separate file would be left
 * behind when a user's bundler combines Dure into one file.
 */
export const writerThreadCode: string | undefined = undefined
