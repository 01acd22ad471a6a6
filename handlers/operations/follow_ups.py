"""Complete the tasks that an administrator does outside the system, such as a phone call (rule 11).

These tasks are rows in the follow-up sections of the administrators' digest. The key of a task about an account begins
with the account's ID, followed by a space if there is more.
"""

from handlers.context import HandlerContext
from handlers.digest import sections
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from messages.approval import ApprovalFollowedUp
from store.accounts import addresses
from store.operations import follow_ups


@handles(ApprovalFollowedUp)
async def complete_follow_ups(context: HandlerContext[ApprovalFollowedUp]) -> Done:
    """Mark the tasks as done. Administrators cannot do that with a task about their own account."""
    message = context.message
    if not any(section.follow_up == message.section for section in sections()):
        raise Refuse(
            "section_unknown", "There is no task section with this name. Check the section name.", field="section"
        )
    own_accounts = await addresses.list_accounts(context.tx, message.administrator)
    task_subjects = {task.key.partition(" ")[0] for task in message.tasks}
    if any(account.account_id in task_subjects for account in own_accounts):
        raise Refuse(
            "own_account",
            "You cannot complete a task about your own account. Please ask another administrator.",
            field="tasks",
        )
    for task in message.tasks:
        await follow_ups.record(
            context.tx, message.section, task.key, task.newest, by=message.administrator, now=context.now
        )
    return DONE
