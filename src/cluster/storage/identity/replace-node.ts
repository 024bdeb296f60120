/** The advice for a node whose data is lost or damaged, as a clause for error messages. */
export const REPLACE_NODE =
  'replace it with a new node whose id was never used: dure member replace OLD NEW, or dure member remove OLD and dure member add NEW'
