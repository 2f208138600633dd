/** Returns a copy of a reply without some of its optional fields. The others keep their order. */
export function omitFields<Reply extends object>(reply: Reply, names: readonly string[]): Reply {
  return Object.fromEntries(
    Object.entries(reply).filter(([name]) => !names.includes(name)),
  ) as Reply;
}
