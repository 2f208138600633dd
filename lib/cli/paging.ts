type Fields = { readonly [name: string]: unknown };

/** The field of a reply that holds one page of items, by operation. */
const LIST_FIELDS: Readonly<Record<string, string>> = {
  range: 'entries',
  changes: 'changes',
  'lease.list': 'leases',
};

export function listField(op: string): string {
  return LIST_FIELDS[op] ?? '';
}

/** Returns the arguments that request the page after `page`, or null if it is the last one. */
export function nextPageArguments(op: string, args: Fields, page: Fields): Fields | null {
  const items = page[listField(op)];
  const last: Fields | undefined = Array.isArray(items) ? items.at(-1) : undefined;
  if (page['more'] !== true || last === undefined) return null;
  if (op === 'changes') return { ...args, since: last['rev'] };
  if (op === 'lease.list') return { ...args, from: Number(last['lease']) + 1 };
  return args['reverse'] ? { ...args, to: last['key'] } : { ...args, from: `${last['key']}\0` };
}
