/**
 * The program of the writer thread as one text, in the package alone: `bin/build.js` writes it here. A file beside this one
 * would be left behind when a user's bundler puts Dure into one file.
 */
export const writerThreadCode: string | undefined = undefined
