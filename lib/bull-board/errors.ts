/** Bull Board shows the message of an error in the browser, and replies with its `statusCode`. */
function throwWithStatus(statusCode: number, message: string): never {
  throw Object.assign(new Error(message), { statusCode });
}

export function throwBadRequest(message: string): never {
  return throwWithStatus(400, message);
}

export function throwUnsupported(action: string, remedy: string): never {
  return throwBadRequest(`raftmq does not support ${action}; ${remedy}`);
}

/** Reports that the state of a job or queue does not allow the action. */
export function throwConflict(message: string): never {
  return throwWithStatus(409, message);
}
