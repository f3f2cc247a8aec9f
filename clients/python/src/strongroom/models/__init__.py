"""What the cluster answers, and the items of batches.

A newer cluster may answer words that the types here do not name yet, and fields that are not here: they are left out.
No `repr` shows a plaintext, a key or a token.
"""

from .access import *
from .cluster import *
from .keys import *
from .uses import *
from .words import *
